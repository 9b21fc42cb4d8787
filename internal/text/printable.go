package text

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Printable returns s with nonprintable characters escaped as in Go strings: \n, \x1b. Text reported by nodes and
// containers is displayed on users' terminals and must not be able to control those terminals. Invalid UTF-8
// becomes U+FFFD.
func Printable(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, isNonprintable) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if isNonprintable(r) {
			quoted := strconv.QuoteRune(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// isNonprintable reports whether r is nonprintable. Unicode spaces count as printable.
func isNonprintable(r rune) bool { return !unicode.IsPrint(r) && !unicode.Is(unicode.Zs, r) }
