// Package duration parses the durations that users write. They have Go's syntax and the additional unit d,
// which is always 24 hours.
package duration

import (
	"math/big"
	"strings"
	"time"

	"github.com/muster/muster/internal/lazyregexp"
)

// maxLength is the maximum length of a text, in bytes, for the conversion of days to hours. The limit is needed because
// the cost of the arithmetic grows quadratically with the length.
const maxLength = 100

var days = lazyregexp.New(`[0-9.]+d`)

// Parse parses a duration such as 90s, 7d, 1.5d or 1d12h.
func Parse(s string) (time.Duration, error) { return time.ParseDuration(Expand(s)) }

// Expand rewrites the days of a duration as hours, for code that accepts only Go's syntax. It returns s
// unchanged if s is not a valid duration.
func Expand(s string) string {
	if len(s) > maxLength {
		return s
	}
	expanded := days().ReplaceAllStringFunc(s, func(term string) string {
		number := strings.TrimSuffix(term, "d")
		n, ok := new(big.Rat).SetString(number)
		if !ok {
			return term
		}
		_, fraction, _ := strings.Cut(number, ".")
		return n.Mul(n, big.NewRat(24, 1)).FloatString(len(fraction)) + "h"
	})
	if _, err := time.ParseDuration(expanded); err != nil {
		return s
	}
	return expanded
}
