package stack

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// maxListed is the maximum number of slots or objects listed on one line.
const maxListed = 10

// actions holds the sign and verbs for each action that a write can apply to an object.
var actions = []struct {
	action           clusterpb.ObjectChange_Action
	sign, verb, past string
}{
	{stack.Create, "+", "create", "created"},
	{stack.Change, "~", "change", "changed"},
	{stack.Remove, "-", "remove", "removed"},
}

// writePlan shows what a write would do, field by field and slot by slot.
func writePlan(w io.Writer, name string, plan *controlpb.StackPlan) {
	var counts []string
	for _, a := range actions {
		objects := withAction(plan, a.action)
		for _, p := range objects {
			line(w, "%s %s", a.sign, stack.Name(p.GetObject()))
			writeFields(w, p)
			writeSlots(w, p.GetSlots())
		}
		if len(objects) > 0 {
			counts = append(counts, fmt.Sprintf("%d to %s", len(objects), a.verb))
		}
	}
	writeRemainingDrift(w, plan)
	line(w, "Stack %s: %s.", name, cmp.Or(strings.Join(counts, ", "), "nothing to change"))
}

// writeApplied shows what a write did. It leaves out the values of fields, because
// the output of a deploy ends up in logs and variables often hold passwords.
func writeApplied(w io.Writer, name string, plan *controlpb.StackPlan) {
	var counts []string
	for _, a := range actions {
		objects := withAction(plan, a.action)
		for _, p := range objects {
			line(w, "%s %s", a.sign, strings.TrimSuffix(stack.Name(p.GetObject())+": "+fieldNames(p.GetFields()), ": "))
		}
		if len(objects) > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", len(objects), a.past))
		}
	}
	writeRemainingDrift(w, plan)
	line(w, "Stack %s is at revision %d: %s.", name, plan.GetRevision(), cmp.Or(strings.Join(counts, ", "), "nothing changed"))
}

func withAction(plan *controlpb.StackPlan, action clusterpb.ObjectChange_Action) []*controlpb.PlannedObject {
	return slices.DeleteFunc(slices.Clone(plan.GetObjects()), func(p *controlpb.PlannedObject) bool { return p.GetAction() != action })
}

func writeFields(w io.Writer, p *controlpb.PlannedObject) {
	for _, f := range p.GetFields() {
		note := ""
		if hasField(p.GetDrift(), f) {
			note = "  (reverts a manual change)"
		}
		line(w, "    %s: %s -> %s%s", f.GetField(), cmp.Or(f.GetFrom(), "(unset)"), cmp.Or(f.GetTo(), "(unset)"), note)
	}
}

func writeSlots(w io.Writer, slots []*controlpb.PlannedSlot) {
	byAction := make(map[string][]string)
	for _, s := range slots {
		byAction[s.GetAction()] = append(byAction[s.GetAction()], strconv.FormatUint(uint64(s.GetSlot()), 10))
	}
	for _, action := range slices.Sorted(maps.Keys(byAction)) {
		line(w, "    slots to %s: %s", action, truncateList(byAction[action]))
	}
}

// writeRemainingDrift shows where the stack still differs from its files after the write.
func writeRemainingDrift(w io.Writer, plan *controlpb.StackPlan) {
	for _, p := range plan.GetObjects() {
		kept := slices.DeleteFunc(slices.Clone(p.GetDrift()), func(f *controlpb.FieldChange) bool { return hasField(p.GetFields(), f) })
		switch name := stack.Name(p.GetObject()); {
		case p.GetAction() == stack.Orphan && p.GetObject().GetKind() == stack.Service:
			line(w, "! %s is no longer in the files; --prune removes it", name)
		case p.GetAction() == stack.Orphan:
			line(w, "! %s is no longer in the files, and is kept", name)
		case len(kept) > 0 && (p.GetAction() == stack.Keep || p.GetAction() == stack.Change):
			line(w, "! %s keeps its manual changes: %s", name, fieldNames(kept))
		}
	}
}

func hasField(list []*controlpb.FieldChange, f *controlpb.FieldChange) bool {
	return slices.ContainsFunc(list, func(other *controlpb.FieldChange) bool { return other.GetField() == f.GetField() })
}

func fieldNames(list []*controlpb.FieldChange) string {
	var names []string
	for _, f := range list {
		names = append(names, f.GetField())
	}
	return truncateList(names)
}

// truncateList lists the first items and counts the rest.
func truncateList(items []string) string { return text.List(items, maxListed) }

// line writes one line without control characters.
func line(w io.Writer, format string, args ...any) {
	fmt.Fprintln(w, command.Printable(fmt.Sprintf(format, args...)))
}
