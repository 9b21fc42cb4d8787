// Package envsyntax locates the assignments and syntax errors in the env files of Compose, and removes harmless errors.
package envsyntax

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
)

// ErrorLine returns the line on which the first invalid assignment starts, or 0. The parser reports the line on which
// it stopped. After an unclosed quote, that is the end of the file or the line of the next quote.
func ErrorLine(content string) int {
	content = strings.TrimSuffix(content, "\n") + "\n"
	anyValue := func(string) (string, bool) { return "value", true }
	first, start, end, n := 1, 0, 0, 0 // content[start:end] starts on the line "first"
	for line := range strings.Lines(content) {
		n++
		end += len(line)
		if n > first && !strings.ContainsAny(line, `"'`) { // the line cannot close the quote
			continue
		}
		switch _, err := dotenv.UnmarshalWithLookup(content[start:end], anyValue); {
		case err == nil:
			first, start = n+1, end
		case !strings.Contains(err.Error(), ": unterminated quoted value"):
			return first
		}
	}
	if start < end {
		return first
	}
	return 0
}
