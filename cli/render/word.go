package render

import (
	"errors"
	"regexp"
	"text/template"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/lazyregexp"
)

// word matches a --format that is a single word without any template action.
var word = lazyregexp.New(`^[a-zA-Z]+$`)

// checkWord rejects a single-word --format, which would be printed literally for each object. The
// known parameter lists the supported format names.
func checkWord(format, known string) error {
	if !word.MatchString(format) {
		return nil
	}
	return command.Misusef("--format %q: must be %s or a Go template such as {{.ID}}", format, known)
}

// These patterns match field errors by their text, because package template has no error types for them.
var (
	noField    = regexp.MustCompile(`at <(.*)>: can't evaluate field (\S+) in type `)
	typeSuffix = regexp.MustCompile(`at <(.*)>: (.*) of type .*$`)
	unset      = regexp.MustCompile(`at <(.*)>: nil pointer evaluating \S+\.(\w+)$`)
)

// explain rewrites a template execution error so that it does not mention muster's Go types.
func explain(format string, err error) error {
	if _, ok := errors.AsType[template.ExecError](err); !ok {
		return command.Misusef("--format %q: %w", format, err)
	}
	if m := noField.FindStringSubmatch(err.Error()); m != nil {
		return command.Misusef("--format %q: there is no field %s in %s", format, m[2], m[1])
	}
	if m := unset.FindStringSubmatch(err.Error()); m != nil {
		return command.Misusef("--format %q: %s has no %s here: its parent field is not set", format, m[1], m[2])
	}
	if m := typeSuffix.FindStringSubmatch(err.Error()); m != nil {
		return command.Misusef("--format %q: %s: %s", format, m[1], m[2])
	}
	return command.Misusef("--format %q: %w", format, err)
}
