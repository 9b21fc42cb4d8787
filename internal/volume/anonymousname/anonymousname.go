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
	isHash := len(hash) == 2*HashBytes && strings.Trim(hash, "0123456789abcdef") == ""
	isNumber := slot != "" && strings.Trim(slot, "0123456789") == ""
	isSlot := isNumber || id.Valid(slot)
	if service == "" || !isSlot || !isHash {
		return "", false
	}
	return service, true
}

// Is reports whether a name has the form of an anonymous volume's.
func Is(name string) bool {
	_, ok := Service(name)
	return ok
}
