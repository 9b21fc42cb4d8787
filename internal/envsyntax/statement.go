package envsyntax

import (
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// statement matches a line without a name, a comment, or an assignment. The groups are the text fields of [Assignment].
var statement = lazyregexp.New(`(?m)^[^\S\n]*[=:].*|#.*|(?:export\s+)?([^\s=:#]+)[^\S\n]*[=:][^\S\n]*` +
	`(?:((?s:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'))(.*)|(.*))`)

// Assignment is a variable as an env file spells it.
type Assignment struct {
	// Line is the number of the line on which the assignment starts.
	Line int
	Name string
	// Quoted is a value with its quotes, which may span lines. AfterQuote is the rest of its last line.
	Quoted, AfterQuote string
	// Unquoted is a value without quotes, up to the end of the line.
	Unquoted string
}

// Assignments returns the assignments of an env file that compose-go has accepted.
func Assignments(content string) (found []Assignment) {
	line, offset := 1, 0
	for _, span := range statement().FindAllStringIndex(content, -1) {
		line += strings.Count(content[offset:span[0]], "\n")
		offset = span[0]
		match := statement().FindStringSubmatch(content[span[0]:span[1]])
		if name := match[1]; name != "" {
			found = append(found, Assignment{Line: line, Name: name, Quoted: match[2], AfterQuote: match[3], Unquoted: match[4]})
		}
	}
	return found
}

// BlankNameless empties each line that assigns to no name, such as a separator of equals signs. compose-go rejects them.
func BlankNameless(content string) string {
	return statement().ReplaceAllStringFunc(content, func(s string) string {
		if first := strings.TrimSpace(s)[0]; first == '=' || first == ':' {
			return ""
		}
		return s
	})
}
