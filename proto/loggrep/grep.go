// Package loggrep defines the patterns that select log lines. The client, the managers and the nodes accept the
// same patterns.
package loggrep

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/containerd/errdefs"
)

// maxPattern is the length of the longest pattern, in bytes.
const maxPattern = 1024

// Pattern is a regular expression in RE2 syntax, so that matching takes linear time.
type Pattern struct{ re *regexp.Regexp }

// Compile parses a pattern. The empty pattern matches every line. Errors are invalid arguments.
func Compile(s string) (Pattern, error) {
	if len(s) > maxPattern {
		return Pattern{}, fmt.Errorf("must have at most %d bytes: %w", maxPattern, errdefs.ErrInvalidArgument)
	}
	re, err := regexp.Compile(s)
	if err != nil {
		return Pattern{}, fmt.Errorf("must be a regular expression (RE2): %w: %w", err, errdefs.ErrInvalidArgument)
	}
	return Pattern{re}, nil
}

// Match reports whether a line contains a match. The line ending is ignored, so "$" also works on the output of
// a terminal.
func (p Pattern) Match(line []byte) bool { return p.re.Match(bytes.TrimRight(line, "\r\n")) }
