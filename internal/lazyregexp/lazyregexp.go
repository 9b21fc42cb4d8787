// Package lazyregexp compiles regular expressions on first use. A pattern with a counted repetition, such as
// {1,253}, takes up to a millisecond to compile. Compiling it in a package initializer would add that time to
// every start of muster.
package lazyregexp

import (
	"regexp"
	"sync"
)

// Regexp returns the compiled expression. It panics if the pattern is invalid.
type Regexp func() *regexp.Regexp

// New returns an expression that is not compiled yet.
func New(pattern string) Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// MatchString reports whether s contains a match.
func (r Regexp) MatchString(s string) bool { return r().MatchString(s) }
