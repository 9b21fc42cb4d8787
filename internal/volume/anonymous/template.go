package anonymous

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/templateoutput"
)

// HashesOf returns the hashes in the anonymous volumes' names that a template can yield for a service. isComplete is false
// if the template may yield others, because it assembles a hash from a task's values or is too complex.
func HashesOf(template, service string, labels map[string]string) (hashes []string, isComplete bool) {
	names, isComplete := templateoutput.All(template, service, labels)
	for _, name := range names {
		task, hash, _ := strings.CutLast(name, ".")
		_, slot, hasSlot := strings.CutLast(task, ".")
		mayBeSlot := isSlot(slot) || strings.Contains(slot, templateoutput.Unknown)
		switch {
		case !hasSlot || !mayBeSlot:
		case isHash(hash):
			hashes = append(hashes, hash)
		case mayAssembleHash(hash):
			isComplete = false
		}
	}
	slices.Sort(hashes)
	return slices.Compact(hashes), isComplete
}

// choosableLength is the most characters of one unknown value that a user can choose, as with a slot, a run or "len".
const choosableLength = 7

// mayAssembleHash reports whether a user can make a text with unknown values equal a given hash.
func mayAssembleHash(s string) bool {
	unknowns := strings.Count(s, templateoutput.Unknown)
	missing := hashLength - len(strings.ReplaceAll(s, templateoutput.Unknown, ""))
	canFill := missing >= 0 && missing <= unknowns*choosableLength
	return canFill && consistsOf(s, hashDigits+templateoutput.Unknown)
}
