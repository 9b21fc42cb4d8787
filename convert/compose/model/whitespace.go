package model

import (
	"strings"

	"github.com/muster/muster/internal/yamlerr"
)

// reportInvisibleCharacters reports the white space that is the likely cause of compose-go's error. That error
// does not name the character, and often points to a later line.
func (m *Model) reportInvisibleCharacters(cause finding) {
	before, isSyntax := m.Failures(), strings.HasPrefix(cause.text, "invalid YAML")
	for file, content := range m.sources.content {
		syntaxLine := 0
		if file == cause.file {
			problem, _ := yamlerr.Syntax(content, checkSyntax)
			syntaxLine = problem.Line
		}
		for _, p := range yamlerr.Whitespace(content, syntaxLine) {
			m.fail(position{file, p.Line}, p.Cause)
		}
	}
	if m.Failures() > before && m.root != nil && !isSyntax {
		// Report the original error too, because the character may be part of a valid value and thus not be the
		// cause.
		m.fail(cause.position, cause.text)
	}
}
