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
	retryLine   = regexp.MustCompile(`^retry (\S+) +(\w+): +\S`)
)

// list is the content of listFile.
type list struct {
	release string
	excuses []excuse
	retried []symbol // tests or their helpers with a race, which today's version has corrected
}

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

func readList(checkout string) (list, error) {
	content, err := os.ReadFile(filepath.Join(checkout, listFile))
	if err != nil {
		return list{}, err
	}
	var l list
	for i, line := range strings.Split(string(content), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if match := releaseLine.FindStringSubmatch(line); match != nil && l.release == "" {
			l.release = match[1]
		} else if match := excuseLine.FindStringSubmatch(line); match != nil && l.release != "" {
			l.excuses = append(l.excuses, excuse{path.Clean(match[1]), match[2]})
		} else if match := retryLine.FindStringSubmatch(line); match != nil && l.release != "" {
			l.retried = append(l.retried, symbol{path.Clean(match[1]), match[2]})
		} else {
			return list{}, fmt.Errorf("%s:%d: want one line with the release, and then lines like "+
				"DIRECTORY TEST wrong|promised|pins: REASON", listFile, i+1)
		}
	}
	if l.release == "" {
		return list{}, fmt.Errorf("%s names no release", listFile)
	}
	return l, nil
}
