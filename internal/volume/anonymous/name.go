package anonymous

import (
	"crypto/sha256"
	"fmt"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// The length and the digits of the hash in a name, SERVICE.SLOT.HASH.
const (
	hashLength = 10
	hashDigits = "0123456789abcdef"
)

// Name returns the name that the anonymous volume of a single-container task gets once it was written to.
func Name(t *clusterpb.Task, target string) string {
	hash := sha256.Sum256([]byte(t.GetId() + target))
	return fmt.Sprintf("%s.%x", pod.ShortName(t), hash[:hashLength/2])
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
	if service == "" || !isSlot(slot) || !isHash(hash) {
		return "", false
	}
	return service, true
}

func isSlot(s string) bool { return consistsOf(s, "0123456789") || id.Valid(s) }

func isHash(s string) bool { return len(s) == hashLength && consistsOf(s, hashDigits) }

func consistsOf(s, characters string) bool { return s != "" && strings.Trim(s, characters) == "" }

// IsName reports whether a name has the form of an anonymous volume's.
func IsName(name string) bool {
	_, ok := ServiceOf(name)
	return ok
}
