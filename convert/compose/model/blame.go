package model

import "slices"

// Blame finds the part of v that makes a check fail. The "fails" callback runs that check. Blame copies v, removes
// everything that the failure does not depend on, and returns the innermost remaining value. Keys listed in keep
// are never removed. Errors recorded during the search are discarded.
func Blame(v Value, fails func(Value) bool, keep ...string) Value {
	v.model.muted = true
	defer func() { v.model.muted = false }()
	v.raw = mapScalars(v.raw, func(scalar any) any { return scalar })
	return narrow(v, func() bool { return fails(v) }, keep)
}

func narrow(v Value, fails func() bool, keep []string) Value {
	if v.IsList() {
		return narrowList(v, fails)
	}
	culprit := v
	for _, entry := range v.Entries() {
		if slices.Contains(keep, entry.key) {
			continue
		}
		if entry.remove(); !fails() {
			entry.replace(entry.raw)
			culprit = narrow(entry, fails, nil)
		}
	}
	return culprit
}

// narrowList returns the item that fails on its own, or else the list.
func narrowList(list Value, fails func() bool) Value {
	for _, item := range list.Items() {
		if list.replace([]any{item.raw}); fails() {
			return item
		}
	}
	list.replace(list.raw)
	return list
}
