package main

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

const listFile = "tests/released/excused.txt"

var (
	releaseLine = regexp.MustCompile(`^release (\S+)$`)
	excuseLine  = regexp.MustCompile(`^(\S+) +(\S+) +(?:wrong|promised|pins): +\S`)
)

// excuse names a test or subtest that must fail, or a Go file that must not compile.
type excuse struct{ dir, name string }

func (e excuse) String() string { return e.dir + " " + e.name }

func (e excuse) isFile() bool { return strings.HasSuffix(e.name, ".go") }

// top returns the test function.
func (e excuse) top() symbol {
	name, _, _ := strings.Cut(e.name, "/")
	return symbol{e.dir, name}
}

func (e excuse) covers(dir, test string) bool {
	return e.dir == dir && (test == e.name || strings.HasPrefix(test, e.name+"/"))
}

// readList returns the name of the last release, and the excuses of its tests.
func readList(checkout string) (release string, excuses []excuse, err error) {
	content, err := os.ReadFile(filepath.Join(checkout, listFile))
	if err != nil {
		return "", nil, err
	}
	for i, line := range strings.Split(string(content), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if match := releaseLine.FindStringSubmatch(line); match != nil && release == "" {
			release = match[1]
		} else if match := excuseLine.FindStringSubmatch(line); match != nil && release != "" {
			excuses = append(excuses, excuse{path.Clean(match[1]), match[2]})
		} else {
			return "", nil, fmt.Errorf("%s:%d: want one line with the release, and then lines like "+
				"DIRECTORY TEST wrong|promised|pins: REASON", listFile, i+1)
		}
	}
	if release == "" {
		return "", nil, fmt.Errorf("%s names no release", listFile)
	}
	return release, excuses, nil
}
