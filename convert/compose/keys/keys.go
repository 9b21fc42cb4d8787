// Package keys defines how each key of a compose file is handled. Its table is the allow list for
// files and the source of the tables in docs/reference/compose.md.
package keys

import "strings"

// Extension is the key for muster-specific settings.
const Extension = "x-muster"

// Verdict is the support status of a key.
type Verdict string

// The support statuses.
const (
	// Works marks a key that affects the deployment.
	Works Verdict = "works"
	// Accepted marks a key that is allowed but changes nothing. It either does not concern a cluster,
	// or requests behavior that always applies.
	Accepted Verdict = "accepted"
	// Ignored marks a key that muster cannot implement and the application does not need. It causes a warning.
	Ignored Verdict = "ignored"
	// Refused marks a key that is rejected with an error, because ignoring the key would break or expose the
	// application.
	Refused Verdict = "refused"
)

// Row is a group of keys with the same status. The status also applies to all nested keys.
type Row struct {
	// Keys are paths, in which "*" is any name and "[]" any item of a list.
	Keys    []string
	Verdict Verdict
	// Except is a space-separated list of values. An ignored or rejected key is accepted if it has one of these values.
	Except string
	// Note explains how the keys work. For unsupported keys, it gives the reason and an alternative.
	Note string
}

// Section groups the keys that are valid in the same places.
type Section struct {
	Title string
	// Under lists the paths of those places, each with a trailing dot.
	Under []string
	Rows  []Row
}

func works(keys, note string) Row { return Row{expand(keys), Works, "", note} }

func accepted(keys, reason string) Row { return Row{expand(keys), Accepted, "", reason} }

func ignored(keys, reason string) Row { return ignoredExcept(keys, "", reason) }

func ignoredExcept(keys, values, reason string) Row {
	return Row{expand(keys), Ignored, values, reason}
}

func rejected(keys, reason string) Row { return rejectedExcept(keys, "", reason) }

func rejectedExcept(keys, value, reason string) Row { return Row{expand(keys), Refused, value, reason} }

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
