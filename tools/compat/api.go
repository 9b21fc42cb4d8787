package main

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// allowedChange matches two kinds of changes that the compatibility promise permits, although apidiff reports them as
// incompatible: a new method of a generated gRPC interface, and a new value of the newest state format.
var allowedChange = regexp.MustCompile(`^proto/\w+/v\d+\.\w+Service(Client|Server)\.\w+: added$|^proto/format\.Newest: value changed `)

// apiChanges returns the incompatible changes of the exported Go API.
func apiChanges(released, current *tree) (lines []string) {
	for _, change := range apidiff.Changes(merge(released), merge(current)).Changes {
		message := strings.NewReplacer(publicPrefix, "", privatePrefix, "").Replace(change.Message)
		if !change.Compatible && !allowedChange.MatchString(message) {
			lines = append(lines, "Go API "+message)
		}
	}
	return slices.Compact(lines)
}
