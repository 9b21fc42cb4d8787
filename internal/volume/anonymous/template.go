package anonymous

import (
	"strings"

	"github.com/muster/muster/internal/volume/templateoutput"
)

// Family is the names of anonymous volumes that differ only in their slot.
type Family struct{ Service, Hash string }

// Has reports whether a name belongs to the family.
func (f Family) Has(name string) bool {
	service, isName := ServiceOf(name)
	return isName && service == f.Service && strings.HasSuffix(name, "."+f.Hash)
}

// FamiliesOf returns the families of the names that a template can yield for a service. isComplete is false if the template
// may yield others, because it computes a family from a task's values or is too complex.
func FamiliesOf(template, service string, labels map[string]string) (families []Family, isComplete bool) {
	names, isComplete := templateoutput.All(template, service, labels)
	isListed := make(map[Family]bool)
	for _, name := range names {
		task, hash, _ := strings.CutLast(name, ".")
		writer, slot, hasSlot := strings.CutLast(task, ".")
		mayBeSlot := isSlot(slot) || strings.Contains(slot, templateoutput.Unknown)
		isLiteral := isHash(hash) && !strings.Contains(writer, templateoutput.Unknown)
		switch f := (Family{writer, hash}); {
		case !hasSlot || !mayBeSlot || !mayBeHash(hash):
		case !isLiteral:
			isComplete = false
		case !isListed[f]:
			isListed[f] = true
			families = append(families, f)
		}
	}
	return families, isComplete
}

// choosableLength is the most characters of one unknown value that a user can choose, as with a slot, a run or "len".
const choosableLength = 7

// mayBeHash reports whether a user can make a text, which may have unknown values, equal a given hash.
func mayBeHash(s string) bool {
	unknowns := strings.Count(s, templateoutput.Unknown)
	missing := hashLength - len(strings.ReplaceAll(s, templateoutput.Unknown, ""))
	canFill := missing >= 0 && missing <= unknowns*choosableLength
	return canFill && consistsOf(s, hashDigits+templateoutput.Unknown)
}
