// Package anonymousname defines the names that nodes give to the anonymous volumes of tasks: SERVICE.SLOT.HASH.
package anonymousname

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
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

// plainHash matches a hash that ends a template or precedes an action. It follows a slot between two dots, or an action.
var plainHash = lazyregexp.New(`(?:\.(?:\w+|\{\{[^{}]*\}\})\.|\}\})([0-9a-f]{10})(?:\{\{|$)`)

// HashesIn returns the hashes that a template spells out.
func HashesIn(template string) (hashes []string) {
	for _, match := range plainHash().FindAllStringSubmatch(template, -1) {
		hashes = append(hashes, match[1])
	}
	return hashes
}

// SpellsOut reports whether a template has the hash of an anonymous volume's name as plain text.
func SpellsOut(template, name string) bool {
	return slices.ContainsFunc(HashesIn(template), func(hash string) bool { return HasHash(name, hash) })
}

// HasHash reports whether a name has the form of an anonymous volume's, and ends in a hash.
func HasHash(name, hash string) bool { return Is(name) && strings.HasSuffix(name, "."+hash) }

func isHash(s string) bool { return len(s) == 2*HashBytes && strings.Trim(s, "0123456789abcdef") == "" }
