package envsyntax

import (
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// statement matches a line without a name, a comment, or an assignment, whose quoted value may span lines.
var statement = lazyregexp.New(`(?m)^[^\S\n]*[=:].*|#.*|` +
	`[^\s=:#][^\n=:#]*[=:][^\S\n]*(?s:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')?.*`)

// BlankNameless empties each line that assigns to no name, such as a separator of equals signs. compose-go rejects them.
func BlankNameless(content string) string {
	return statement().ReplaceAllStringFunc(content, func(s string) string {
		if first := strings.TrimSpace(s)[0]; first == '=' || first == ':' {
			return ""
		}
		return s
	})
}
