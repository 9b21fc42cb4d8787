package flags

import (
	"encoding/json"
	"strings"

	"github.com/mattn/go-shellwords"

	"github.com/muster/muster/internal/lazyregexp"
)

func parseWords(s string) ([]string, error) {
	if err := rejectArraySyntax(s); err != nil {
		return nil, err
	}
	p := shellwords.NewParser()
	words, err := p.Parse(s)
	if err != nil {
		return nil, errorf("is not a command line: check its quotes")
	}
	if p.Position >= 0 {
		// The parser stops at an operator, where a shell would start another command.
		return nil, errorf("contains a shell operator (one of ;&|<>) outside quotes: quote it, or run it with sh -c")
	}
	return words, nil
}

func parseShellLine(s string) (string, error) {
	if err := rejectArraySyntax(s); err != nil {
		return "", err
	}
	return nonEmpty(s)
}

// array matches a command in the array syntax of Dockerfiles and compose files, or a similar form. A shell and
// Docker's CLI treat such an array as one word.
var array = lazyregexp.New(`(?s)^\s*\[(\s*|["'].*["']\s*)\]\s*$`)

// rejectArraySyntax rejects a command in array syntax. The error shows the correct syntax.
func rejectArraySyntax(s string) error {
	var words []string
	err := json.Unmarshal([]byte(s), &words)
	switch isArray := err == nil && words != nil; {
	case !isArray && !array.MatchString(s):
		return nil
	case isArray && len(words) == 0:
		return errorf(`is an array: use "" for an empty command`)
	case isArray && len(s) < 100:
		return errorf("is an array: use shell syntax: %s", shellLine(words))
	}
	return errorf("is an array: use shell syntax, with spaces between the arguments")
}

// plain matches a word that needs no shell quoting.
var plain = lazyregexp.New(`^[-a-zA-Z0-9_./:=,@%+]+$`)

// shellLine joins words with shell quoting.
func shellLine(words []string) string {
	quoted := make([]string, 0, len(words))
	for _, w := range words {
		if !plain.MatchString(w) {
			w = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
		quoted = append(quoted, w)
	}
	return strings.Join(quoted, " ")
}
