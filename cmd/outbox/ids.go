package main

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

var errIDs = errors.New("must be record IDs: whole numbers above 0")

// idLine matches an ID, which a CSV file may have in quotes. Anything more could select other
// records: a second column, or the second part of 1,203.
var idLine = regexp.MustCompile(`^(\d+|"\d+")$`)

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// readIDs reads one ID from each line that is not blank.
func readIDs(from io.Reader) ([]int64, error) {
	input, err := readText(from)
	if err != nil {
		return nil, fmt.Errorf("cannot be read from standard input: %w", err)
	}
	return parseIDLines(string(input))
}

func parseIDLines(text string) (ids []int64, err error) {
	for i, line := range strings.Split(lineEnds.Replace(text), "\n") {
		if line = strings.TrimFunc(line, isBlank); line == "" {
			continue
		}
		id, err := strconv.ParseInt(strings.Trim(line, `"`), 10, 64)
		if err != nil || id < 1 || !idLine.MatchString(line) {
			return nil, fmt.Errorf("must have one record ID in each line, without other columns "+
				"or thousands separators, but line %d has something else", i+1)
		}
		ids = append(ids, id)
	}
	if ids == nil { // no IDs would select all records
		return nil, errIDs
	}
	return ids, nil
}

// isBlank reports whether r is white space or a byte order mark.
func isBlank(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' }

// parseIDs parses an argument, which is a list of IDs or, as from "$(cat file)", has one per line.
func parseIDs(value string) ([]int64, error) {
	if strings.ContainsAny(strings.TrimSpace(value), "\r\n") {
		return parseIDLines(value)
	}
	texts := strings.FieldsFunc(value, func(r rune) bool {
		return isBlank(r) || r == ',' || r == ';'
	})
	if len(texts) == 0 { // no IDs would select all records
		return nil, errIDs
	}
	ids := make([]int64, len(texts))
	for i, text := range texts {
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil || id < 1 || len(texts) > 1 && text[0] == '0' { // as in 1,023
			return nil, errIDs
		}
		ids[i] = id
	}
	return ids, nil
}
