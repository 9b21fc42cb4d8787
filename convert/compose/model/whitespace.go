package model

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

var (
	tabIndent = regexp.MustCompile(`^ *\t\s*[^\s#]`)
	// falseSpace matches a Unicode space or an invisible character where YAML expects a space: in the indentation,
	// after a list item's dash, or after a key. Text copied from a web page often contains such characters.
	falseSpace = regexp.MustCompile(`^[- ]*(?:[\w./-]+:)?([^\P{Zs} ]|\p{Cf})`)
)

// reportInvisibleCharacters reports the white space that is the likely cause of compose-go's error. That error
// does not name the character, and often points to a later line.
func (m *Model) reportInvisibleCharacters(cause finding) {
	before, isSyntax := m.Failures(), strings.HasPrefix(cause.text, "invalid YAML")
	for file, content := range m.sources.content {
		at := position{file: file}
		for line := range bytes.Lines(content) {
			at.line++
			// Tabs are valid inside block scalars, so they count only near a syntax error.
			nearError := isSyntax && file == cause.file && max(at.line-cause.line, cause.line-at.line) <= 1
			if found := falseSpace.FindSubmatch(line); found != nil {
				r, _ := utf8.DecodeRune(found[1])
				m.fail(at, fmt.Sprintf("invalid YAML: the line has %s (%U) where a space is expected; replace it", describeSpace(r), r))
			} else if nearError && tabIndent.Match(line) {
				m.fail(at, "invalid YAML: the line is indented with a tab; use spaces")
			}
		}
	}
	if m.Failures() > before && m.root != nil && !isSyntax {
		// Report the original error too, because the character may be part of a valid value and thus not be the
		// cause.
		m.fail(cause.position, cause.text)
	}
}

func describeSpace(r rune) string {
	if r == '\u00a0' {
		return "a no-break space"
	}
	return "an invisible character"
}
