package anonymous

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// The length and the form of the hash in a name, SERVICE.SLOT.HASH.
const (
	hashBytes   = 5
	hashPattern = `[0-9a-f]{10}`
)

var (
	wholeHash = lazyregexp.New(`^` + hashPattern + `$`)
	// plainHash matches a hash that ends a template or precedes an action. It follows a slot between two dots, or an action.
	plainHash = lazyregexp.New(`(?:\.(?:\w+|\{\{[^{}]*\}\})\.|\}\})(` + hashPattern + `)(?:\{\{|$)`)
)

// Name returns the name that the anonymous volume of a single-container task gets once it was written to.
func Name(t *clusterpb.Task, target string) string {
	hash := sha256.Sum256([]byte(t.GetId() + target))
	return fmt.Sprintf("%s.%x", pod.ShortName(t), hash[:hashBytes])
}

// Names returns the result of [Name] for each known anonymous volume of a task's containers.
func Names(t *clusterpb.Task) (names []string) {
	for i, c := range t.GetSpec().GetContainers() {
		for _, m := range Mounts(c, t.GetImages()) {
			if Is(m) {
				names = append(names, Name(pod.Narrow(t, i), spec.MountPath(m)))
			}
		}
	}
	return names
}

// ServiceOf returns the service in a result of [Name]. ok is false if the name has another form.
func ServiceOf(name string) (service string, ok bool) {
	task, hash, _ := strings.CutLast(name, ".")
	service, slot, _ := strings.CutLast(task, ".")
	isNumber := slot != "" && strings.Trim(slot, "0123456789") == ""
	isSlot := isNumber || id.Valid(slot)
	if service == "" || !isSlot || !wholeHash().MatchString(hash) {
		return "", false
	}
	return service, true
}

// IsName reports whether a name has the form of an anonymous volume's.
func IsName(name string) bool {
	_, ok := ServiceOf(name)
	return ok
}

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
func HasHash(name, hash string) bool { return IsName(name) && strings.HasSuffix(name, "."+hash) }
