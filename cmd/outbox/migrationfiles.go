package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// migrationDir is the directory of a migration tool, which gets a file for each step. Both tools
// run a file in one transaction, and record each file that has succeeded.
type migrationDir struct {
	goose, golangMigrate string // at most one is set
	version              string // of the first new file; if empty, the numbering continues
}

func (d *migrationDir) flags(c *call) {
	c.text(&d.goose, "goose", "write the SQL into `DIR`, as files for goose")
	c.text(&d.golangMigrate, "golang-migrate",
		"write the SQL into `DIR`, as files for golang-migrate")
}

func (d *migrationDir) versionFlag(c *call) {
	const usage = "begin the name of the file with `NUMBER`; default: the next in the directory"
	c.flag("file-version", usage, false, func(value string) error {
		if _, ok := parseVersion(value); !ok {
			return errors.New("must be a number, such as 000042 or 20260131150405")
		}
		d.version = value
		return nil
	})
}

func (d migrationDir) path() string { return d.goose + d.golangMigrate }

func (d migrationDir) validate() error {
	if d.goose != "" && d.golangMigrate != "" {
		return usageError("pass either --goose or --golang-migrate")
	}
	if d.version != "" && d.path() == "" {
		return usageError("--file-version needs --goose or --golang-migrate")
	}
	if info, err := os.Stat(d.path()); d.path() != "" && (err != nil || !info.IsDir()) {
		return usageError("the directory for the migration files does not exist")
	}
	return nil
}

// write adds the steps after the migrations in the directory, and returns the new files.
func (d migrationDir) write(steps []string) (files []string, err error) {
	version, err := lastVersion(d.path())
	if err != nil {
		return nil, err
	}
	if d.version != "" && !isAbove(d.version, version) {
		return nil, usageError("--file-version must be above " + version +
			", the highest version in the directory, or the migration tool may skip the file")
	}
	// The last file stays before the present, which the application's next migration may take.
	start := time.Now().Add(-time.Duration(len(steps)) * time.Second)
	for i, step := range steps {
		version = nextVersion(version, start)
		if i == 0 && d.version != "" {
			version = d.version
		}
		name := version + "_outbox.up.sql"
		if d.goose != "" {
			name, step = version+"_outbox.sql", forGoose(step)
		}
		file := filepath.Join(d.path(), name)
		if err := os.WriteFile(file, []byte(step), 0o644); err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// forGoose adds the annotations of goose, which then sends the statements one by one.
func forGoose(step string) string {
	if strings.Contains(step, " CONCURRENTLY ") {
		return "-- +goose NO TRANSACTION\n-- +goose Up\n" + step
	}
	return "-- +goose Up\n" + step
}

// lastVersion returns the highest number with which a file name in dir begins, as it is written.
func lastVersion(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	last := "000000"
	for _, entry := range entries {
		version, _, _ := strings.Cut(entry.Name(), "_")
		if isAbove(version, last) {
			last = version
		}
	}
	return last, err
}

// parseVersion returns the number that both tools read from a version.
func parseVersion(version string) (n uint64, ok bool) {
	n, err := strconv.ParseUint(version, 10, 63)
	return n, err == nil
}

// isAbove reports whether version is a number that is higher than last.
func isAbove(version, last string) bool {
	n, ok := parseVersion(version)
	highest, _ := parseVersion(last)
	return ok && n > highest
}

// nextVersion counts on in the same format: a timestamp, or a number of the same width. A
// timestamp is not before earliest, because golang-migrate skips a file that is older than one that
// it has applied, which another branch may have added. A Unix time counts as a number.
func nextVersion(version string, earliest time.Time) string {
	const timestamp = "20060102150405"
	if at, err := time.Parse(timestamp, version); err == nil {
		return max(at.Add(time.Second).Format(timestamp), earliest.UTC().Format(timestamp))
	}
	n, _ := strconv.ParseUint(version, 10, 64)
	return fmt.Sprintf("%0*d", len(version), n+1)
}

// printSteps prints the steps, or writes them into the directory and prints the names of the files.
// It adds these to v, the command's JSON.
func (c *call) printSteps(v map[string]any, steps []string, dir migrationDir) error {
	lines := steps
	if dir.path() != "" {
		files, err := dir.write(steps)
		if err != nil {
			return err
		}
		v["files"] = append([]string{}, files...)
		lines = []string{strings.Join(files, "\n") + "\n"}
	}
	if len(steps) == 0 {
		lines = []string{"-- table " + c.table() + " is up to date\n"}
	}
	return c.print(v, func(w io.Writer) { _, _ = io.WriteString(w, strings.Join(lines, "\n")) })
}
