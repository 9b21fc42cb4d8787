package file

import (
	"strings"
	"testing"
)

// TestContentSurvivesTheEditor submits each content unedited, with either of the line endings that browsers send.
func TestContentSurvivesTheEditor(t *testing.T) {
	for content, want := range map[string]format{
		"one line": textLF, "\na\n\tb\n": textLF, "a\r\nb\r\n": textCRLF,
		"mixed\r\nendings\n": base64Text, "lone\rreturn": base64Text, "\r\r\n": base64Text, "nul\x00": base64Text, "\xff\xfe": base64Text,
	} {
		text, f := encode([]byte(content))
		for _, sent := range []string{text, strings.ReplaceAll(text, "\n", "\r\n")} {
			if got, err := f.decode(sent); err != nil || string(got) != content || f != want {
				t.Errorf("%q as %s came back as %q, %v; want the format %s", content, f, got, err, want)
			}
		}
	}
}
