// Package testbin finds the programs that tests run: installed on the machine, or unpacked into the
// cache folder by scripts/server-binaries.sh.
package testbin

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Unpacked returns the directory where scripts/server-binaries.sh puts a product's executables.
func Unpacked(product string) string {
	user := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	if os.Geteuid() == 0 {
		user = "/var/cache"
	}
	cache := cmp.Or(os.Getenv("OUTBOX_CACHE"), filepath.Join(user, "outbox-servers"))
	return filepath.Join(cache, product, "bin")
}

// places lists each product's program, as a name on PATH or a pattern. The base name of the first
// one is also its name in the cache folder.
var places = map[string][]string{
	"chromium": {
		"chromium-headless-shell", "chromium", "chromium-browser", "google-chrome",
		"google-chrome-stable", "/Applications/Chromium.app/Contents/MacOS/Chromium",
		"/Applications/Google Chrome.app/Contents/MacOS/Google Chrome",
	},
	"jq":         {"jq"},
	"pgbouncer":  {"pgbouncer", "/usr/sbin/pgbouncer"},
	"postfix":    {"/usr/lib/postfix/*bin/master", "/usr/lib*/postfix/master"},
	"prometheus": {"prometheus"},
	"promtool":   {"promtool"},
	// The wrapper that Debian puts on PATH insists on the user of its service.
	"rabbitmq": {
		"/usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin/rabbitmq-server",
		"/usr/lib/rabbitmq/bin/rabbitmq-server", "/opt/homebrew/sbin/rabbitmq-server",
		"/usr/local/sbin/rabbitmq-server", "rabbitmq-server",
	},
}

// Find returns the path of the program of chromium, jq, pgbouncer, postfix, prometheus, promtool or
// rabbitmq. The error says how to get a missing one.
func Find(product string) (string, error) {
	names, ok := places[product]
	if !ok {
		return "", fmt.Errorf("testbin: unknown product %q", product)
	}
	unpacked := filepath.Join(Unpacked(product), filepath.Base(names[0]))
	for _, name := range append([]string{unpacked}, names...) {
		if matches, _ := filepath.Glob(name); filepath.IsAbs(name) && len(matches) > 0 {
			name = matches[0]
		}
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is missing: run `make setup`, or skip this test with -short", product)
}
