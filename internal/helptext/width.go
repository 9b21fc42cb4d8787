package helptext

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// defaultWidth is the width when the output is not a terminal. minWidth is the minimum readable
// width.
const (
	defaultWidth = 80
	minWidth     = 40
)

// Width returns the width of help text: the value of COLUMNS if set, otherwise the terminal width, but at least 40.
// terminal is 0 if there is no terminal.
func Width(columns string, terminal int) int {
	if n, err := strconv.Atoi(columns); err == nil && n > 0 {
		return max(n, minWidth)
	}
	if terminal > 0 {
		return max(terminal, minWidth)
	}
	return defaultWidth
}

// wrapText wraps paragraphs, which are separated by blank lines. A paragraph is left unchanged if any line after its
// first starts with a space.
func wrapText(text string, width int) string {
	paragraphs := strings.Split(strings.TrimSpace(text), "\n\n")
	for i, p := range paragraphs {
		if !strings.Contains(p, "\n ") {
			paragraphs[i] = wrap(strings.Fields(p), width)
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

func wrap(words []string, width int) string {
	var b strings.Builder
	column := 0
	for _, word := range words {
		n := utf8.RuneCountInString(word)
		switch {
		case column == 0:
		case column+1+n > width:
			b.WriteByte('\n')
			column = 0
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += n
	}
	return b.String()
}
