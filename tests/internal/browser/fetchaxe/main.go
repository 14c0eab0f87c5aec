// Command fetchaxe downloads axe-core for the browser tests and prints its path.
package main

import (
	"fmt"
	"os"

	"github.com/gorm-outbox/outbox/tests/internal/browser"
)

func main() {
	path, err := browser.FetchAxe()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(path)
}
