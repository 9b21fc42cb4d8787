// Package anonymousname defines the names that nodes give to the anonymous volumes of tasks: SERVICE.SLOT.HASH. It is separate
// from package anonymous, because the rules for specs need it.
package anonymousname

import (
	"strings"

	"github.com/muster/muster/proto/id"
)

// HashBytes is the length of the hash, which a name has in hexadecimal.
const HashBytes = 5

// Service returns the service in a name. ok is false if the name has another form.
func Service(name string) (service string, ok bool) {
	task, hash, _ := strings.CutLast(name, ".")
	service, slot, _ := strings.CutLast(task, ".")
	isNumber := slot != "" && strings.Trim(slot, "0123456789") == ""
	isSlot := isNumber || id.Valid(slot)
	if service == "" || !isSlot || !isHash(hash) {
		return "", false
	}
	return service, true
}

// Is reports whether a name has the form of an anonymous volume's.
func Is(name string) bool {
	_, ok := Service(name)
	return ok
}

// HashesIn returns the hashes that a template spells out: each text between its actions that is a hash, or ends in a dot and
// a hash.
func HashesIn(template string) (hashes []string) {
	for text := range strings.SplitSeq(template, "{{") {
		lastWord := text[strings.LastIndexAny(text, ".}")+1:]
		if isHash(lastWord) {
			hashes = append(hashes, lastWord)
		}
	}
	return hashes
}

// HasHash reports whether a name has the form of an anonymous volume's, and ends in a hash.
func HasHash(name, hash string) bool { return Is(name) && strings.HasSuffix(name, "."+hash) }

func isHash(s string) bool { return len(s) == 2*HashBytes && strings.Trim(s, "0123456789abcdef") == "" }
