// Package keys says what becomes of each key of a compose file. Its table is the
// allow-list for files and the source of the tables in docs/compose.md.
package keys

import "strings"

// Extension is the key under which a file says what only muster has.
const Extension = "x-muster"

// Verdict is what becomes of a key.
type Verdict string

// The verdicts.
const (
	// Works is a key that affects what is deployed.
	Works Verdict = "works"
	// Accepted is a key that asks nothing of a cluster, or only what always holds.
	Accepted Verdict = "accepted"
	// Refused is a key that is an error.
	Refused Verdict = "refused"
)

// Row is a group of keys with one verdict, which also holds for all that is below them.
type Row struct {
	// Keys are paths, in which "*" is any name and "[]" any item of a list.
	Keys    []string
	Verdict Verdict
	// Except is the value with which a refused key is accepted, if there is one.
	Except string
	// Note says how the keys work, or why not and what to do instead.
	Note string
}

// Section is the keys that can stand in the same places.
type Section struct {
	Title string
	// Under are the paths of these places, each with a trailing dot.
	Under []string
	Rows  []Row
}

func works(keys, note string) Row { return Row{expand(keys), Works, "", note} }

func accepted(keys, why string) Row { return Row{expand(keys), Accepted, "", why} }

func refused(keys, why string) Row { return only(keys, "", why) }

func only(keys, value, why string) Row { return Row{expand(keys), Refused, value, why} }

// expand splits a list of keys at spaces and expands braces as a shell does.
func expand(patterns string) (keys []string) {
	for pattern := range strings.FieldsSeq(patterns) {
		before, rest, found := strings.Cut(pattern, "{")
		if !found {
			keys = append(keys, pattern)
			continue
		}
		choices, after, _ := strings.Cut(rest, "}")
		for choice := range strings.SplitSeq(choices, ",") {
			keys = append(keys, expand(before+choice+after)...)
		}
	}
	return keys
}
