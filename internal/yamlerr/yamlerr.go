// Package yamlerr finds the line and the cause of errors in YAML files. The parsers often report another line, and do
// not name a tab or an invisible character. The package imports no parser, because each module uses a different one.
package yamlerr

import (
	"bytes"
	"cmp"
	"fmt"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/muster/muster/internal/lazyregexp"
)

var (
	tabIndent = lazyregexp.New(`^[- ]*\t\s*[^\s#]`)
	// falseSpace matches a Unicode space or an invisible character where YAML expects a space: in the indentation,
	// after a list item's dash, or after a key. Text copied from a web page often contains such characters.
	falseSpace = lazyregexp.New(`^[- ]*(?:[\w./-]+:)?([^\P{Zs} ]|\p{Cf})`)
	// parserMessage matches the start of a parser's error. The parsers omit the number of the first line.
	parserMessage = lazyregexp.New(`^yaml: (?:unmarshal errors:\s+)?(?:line (\d+): )?(.*)`)
)

// Problem is a mistake in a YAML file.
type Problem struct {
	// Line starts at 1. It is 0 if the line is unknown.
	Line  int
	Cause string
}

// In returns the problem as an error that starts with the name of its file.
func (p Problem) In(file string) error {
	if p.Line == 0 {
		return fmt.Errorf("%s: %s", file, p.Cause)
	}
	return fmt.Errorf("%s:%d: %s", file, p.Line, p.Cause)
}

// Whitespace returns the lines that have a tab or an invisible character where YAML expects a space. Such lines are
// valid in a block scalar, so report them only for a file that has been rejected. Tabs count only near syntaxLine,
// which is the line of a syntax error, or 0.
func Whitespace(content []byte, syntaxLine int) (problems []Problem) {
	n := 0
	for line := range bytes.Lines(content) {
		n++
		nearError := syntaxLine > 0 && max(n-syntaxLine, syntaxLine-n) <= 1
		if found := falseSpace().FindSubmatch(line); found != nil {
			r, _ := utf8.DecodeRune(found[1])
			problems = append(problems, Problem{n, fmt.Sprintf("invalid YAML: the line has %s (%U) where a space is expected; replace it", describeSpace(r), r)})
		} else if nearError && tabIndent().Match(line) {
			problems = append(problems, Problem{n, "invalid YAML: the line is indented with a tab; use spaces"})
		}
	}
	return problems
}

func describeSpace(r rune) string {
	if r == '\u00a0' {
		return "a no-break space"
	}
	return "an invisible character"
}

// Syntax returns the first error that parse reports for content. found is false if there is none.
func Syntax(content []byte, parse func([]byte) error) (p Problem, found bool) {
	err := parse(content)
	if err == nil {
		return p, false
	}
	p.Cause = err.Error()
	if match := parserMessage().FindStringSubmatch(p.Cause); match != nil {
		p.Line, _ = strconv.Atoi(match[1])
		p.Cause = match[2]
	}
	// For an unexpected token, the parsers report the preceding line or the start of the enclosing block. The shortest
	// prefix that has the same error ends at the token.
	if p.Line == 0 || strings.HasPrefix(p.Cause, "did not find expected") {
		lines := bytes.SplitAfter(content, []byte("\n"))
		p.Line = sort.Search(len(lines), func(n int) bool {
			other := parse(bytes.Join(lines[:n], nil))
			return other != nil && other.Error() == err.Error()
		})
	}
	p.Cause = "invalid YAML: " + p.Cause
	return p, true
}

// Explain is like [Syntax], but returns the white space that is the likely cause, if there is any.
func Explain(content []byte, parse func([]byte) error) (p Problem, found bool) {
	if p, found = Syntax(content, parse); !found {
		return p, false
	}
	return cmp.Or(append(Whitespace(content, p.Line), p)...), true
}
