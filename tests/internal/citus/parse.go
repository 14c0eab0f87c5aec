package citus

import (
	"regexp"
	"slices"
	"strings"
)

// term is a token, a function call, an expression in parentheses, or a CASE.
type term struct {
	text   string // in lower case; "(" for parentheses
	call   bool
	inside terms
}

type terms []term

var (
	// A token is a comment, a string, a parameter, a number, a name, an operator or one character.
	token = regexp.MustCompile(`--.*|/\*(?s:.*?)\*/|'(?:[^']|'')*'|[$?]\d*|@\w+|\d[\d.]*(?:e[+-]?\d+)?|` +
		`(?:"[^"]*"|\w+)(?:\.(?:"[^"]*"|\w+))*|->>?|[<>=!]+|\S`)
	name = regexp.MustCompile(`^["a-z_]`)

	// keywords are the words that are neither functions nor columns. Each ends an operand.
	keywords = strings.Fields(`all and any array as between by conflict delete distinct do else exists
		for from in insert into is join lateral like limit materialized not offset on or returning
		select set then union update using values when where with`)
)

func parse(statement string) terms {
	tokens := slices.DeleteFunc(token.FindAllString(strings.ToLower(statement), -1), func(t string) bool {
		return strings.HasPrefix(t, "--") || strings.HasPrefix(t, "/*")
	})
	list, _ := parseUntil(tokens, "")
	return list
}

func parseUntil(tokens []string, end string) (list terms, rest []string) {
	for len(tokens) > 0 {
		t := term{text: tokens[0]}
		tokens = tokens[1:]
		switch {
		case t.text == end:
			return list, tokens
		case t.text == "case":
			t.inside, tokens = parseUntil(tokens, "end")
		case t.text == "(":
			t.inside, tokens = parseUntil(tokens, ")")
		case t.isName() && len(tokens) > 0 && tokens[0] == "(":
			t.call = true
			t.inside, tokens = parseUntil(tokens[1:], ")")
		}
		list = append(list, t)
	}
	return list, nil
}

func (t term) is(texts ...string) bool { return slices.Contains(texts, t.text) }

func (t term) isName() bool { return name.MatchString(t.text) && !t.is(keywords...) }

func (t term) isColumn() bool {
	return t.isName() && !t.call && !t.is(clocks...) && !t.is("case", "interval", "null")
}

func (t term) isParameter() bool { return strings.ContainsAny(t.text[:1], "$?@") }

func (t term) isSubquery() bool { return t.inside.startsWith("select", "with") }

func (l terms) startsWith(texts ...string) bool { return len(l) > 0 && l[0].is(texts...) }

// index returns the position of a sequence of words, or -1.
func (l terms) index(words ...string) int {
	for i := 0; i+len(words) <= len(l); i++ {
		if slices.EqualFunc(l[i:i+len(words)], words, func(t term, w string) bool { return t.is(w) }) {
			return i
		}
	}
	return -1
}

// cut returns the terms before and after a sequence of words.
func (l terms) cut(words ...string) (before, after terms) {
	if i := l.index(words...); i >= 0 {
		return l[:i], l[i+len(words):]
	}
	return l, nil
}

// contains reports whether a term at any depth matches.
func (l terms) contains(match func(term) bool) bool {
	return slices.ContainsFunc(l, func(t term) bool { return match(t) || t.inside.contains(match) })
}

// follows reports whether a term that matches comes right after one of the words, at any depth.
func (l terms) follows(match func(term) bool, words ...string) bool {
	for i, t := range l {
		if i > 0 && l[i-1].is(words...) && match(t) || t.inside.follows(match, words...) {
			return true
		}
	}
	return false
}

// reads reports whether the terms name a table that begins with a prefix.
func (l terms) reads(prefix string) bool {
	table := func(t term) bool { return !t.call && strings.HasPrefix(t.text, prefix) }
	return l.follows(table, "from", "join", "update", "into")
}

// containsDirectly is like contains, but does not look into subqueries.
func (l terms) containsDirectly(match func(term) bool) bool {
	return slices.ContainsFunc(l, func(t term) bool {
		return match(t) || !t.isSubquery() && t.inside.containsDirectly(match)
	})
}

// operands splits the terms at commas, comparisons and keywords.
func (l terms) operands() []terms {
	all := []terms{nil}
	for _, t := range l {
		if t.is(keywords...) || strings.ContainsAny(t.text[:1], ",<>=!") {
			all = append(all, nil)
		} else {
			all[len(all)-1] = append(all[len(all)-1], t)
		}
	}
	return all
}
