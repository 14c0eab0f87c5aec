// Command findbin prints where the tests find a product, or says why they do not. Scripts call it so
// that they and the tests use the same programs.
package main

import (
	"fmt"
	"os"

	"github.com/gorm-outbox/outbox/internal/testbin"
	"github.com/gorm-outbox/outbox/tests/internal/mysqltest"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: findbin PRODUCT")
		os.Exit(2)
	}
	path, err := find(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(path)
}

func find(product string) (string, error) {
	switch product {
	case "postgres":
		return pgtest.BinDir()
	case "mariadb":
		return mysqltest.MariaDB.Find()
	case "mysql":
		return mysqltest.MySQL.Find()
	}
	return testbin.Find(product)
}
