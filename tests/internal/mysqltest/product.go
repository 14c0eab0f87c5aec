package mysqltest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gorm-outbox/outbox/internal/testbin"
	"github.com/gorm-outbox/outbox/tests/internal/server"
)

// Product is a server of the MySQL family.
type Product struct {
	// Name is its name in the results of tests.
	Name string

	env      string   // the variable with the directory of its program
	programs []string // where it is found otherwise; packagers keep it off the PATH of ordinary users
	options  []string // what the other product does not know
	hasty    []string // the same, for a server that need not be durable
}

// The products that tests run on.
var (
	MariaDB = Product{
		Name: "mariadb", env: "OUTBOX_MARIADB_BIN",
		programs: []string{
			"mariadbd", "/usr/sbin/mariadbd", "/usr/libexec/mariadbd",
			"/usr/local/opt/mariadb/bin/mariadbd", "/opt/homebrew/opt/mariadb/bin/mariadbd",
			filepath.Join(testbin.Unpacked("mariadb"), "mariadbd"),
		},
		options: []string{
			"--skip-grant-tables", "--skip-networking=0", "--skip-name-resolve",
			"--innodb-autoinc-lock-mode=2", // as on MySQL: ids of concurrent statements interleave
		},
		hasty: []string{"--innodb-flush-method=nosync", "--debug-no-sync=ON"},
	}
	MySQL = Product{
		Name: "mysql", env: "OUTBOX_MYSQL_BIN",
		programs: []string{
			"mysqld", "/usr/sbin/mysqld", "/usr/libexec/mysqld", "/usr/local/opt/mysql/bin/mysqld",
			"/opt/homebrew/opt/mysql/bin/mysqld", filepath.Join(testbin.Unpacked("mysql-8.4"), "mysqld"),
		},
		options: []string{"--mysqlx=OFF"},
		hasty:   []string{"--skip-log-bin", "--performance-schema=OFF"},
	}
)

// ErrNoServer is returned if the machine has no server of a product.
var ErrNoServer = errors.New("no server on this machine: run `make setup`, or skip this test with -short")

// Find returns the path of the program. Packages of MariaDB also have a mysqld, which is MariaDB.
func (p Product) Find() (string, error) {
	program := "mariadbd"
	if p.Name == MySQL.Name {
		program = "mysqld"
	}
	if dir := os.Getenv(p.env); dir != "" {
		path, err := exec.LookPath(filepath.Join(dir, program))
		if err != nil {
			return "", fmt.Errorf("mysqltest: %s: %w", p.env, err)
		}
		return path, nil
	}
	for _, name := range p.programs {
		path, err := exec.LookPath(name)
		if err == nil && p.made(path) {
			return path, nil
		}
	}
	return "", fmt.Errorf("mysqltest: %s: %w", p.Name, ErrNoServer)
}

// made reports whether the program is of this product.
func (p Product) made(program string) bool {
	version, err := exec.Command(program, "--no-defaults", "--version").Output()
	return err == nil && strings.Contains(string(version), "MariaDB") == (p.Name == MariaDB.Name)
}

// settings returns the options of a server. Later ones win.
func (p Product) settings(durable bool, more []string) []string {
	settings := append([]string{
		"--bind-address=" + server.Loopback, "--max-connections=500", "--innodb-stats-persistent=OFF",
		"--innodb-buffer-pool-size=256M",
	}, p.options...)
	if !durable {
		settings = append(settings, "--innodb-flush-log-at-trx-commit=0", "--innodb-doublewrite=OFF")
		settings = append(settings, p.hasty...)
	}
	return append(settings, more...)
}
