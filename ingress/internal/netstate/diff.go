package netstate

import (
	"fmt"
	"slices"

	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/ruleset"
)

// TableChanges are the differences between tables.
type TableChanges map[ruleset.ID]ruleset.Changes

// DiffTables returns the changes that turn the tables of the current state (have) into the desired tables (want).
func DiffTables(have, want *State) TableChanges {
	c := make(TableChanges)
	for id, t := range want.Tables {
		c[id] = ruleset.Diff(have.Tables[id], t)
	}
	return c
}

// KeepSlots gives the endpoints of s the slots that they have in the current state (have); see [ruleset.KeepSlots].
func (s *State) KeepSlots(have *State) {
	for id, t := range s.Tables {
		ruleset.KeepSlots(t, have.Tables[id])
	}
}

// Drift compares the current state (have) with the desired state (want). It lists the missing and extra entries in
// human-readable form.
func Drift(have, want *State) []string { return Differences(have, want, DiffTables(have, want)) }

// Differences is like Drift, with precomputed table differences.
func Differences(have, want *State, tables TableChanges) []string {
	var lines []string
	for _, name := range []string{reserved.Overlay, reserved.EncryptedOverlay} {
		if h, w := have.Devices[name], want.Devices[name]; h != w {
			lines = append(lines, fmt.Sprintf("device %s is %s, not %s", name, h, w))
		}
	}
	lines = append(lines, describe("address", have.Addrs, want.Addrs)...)
	lines = append(lines, describe("neighbour", have.Neighbors, want.Neighbors)...)
	lines = append(lines, describe("forwarding entry", have.FDB, want.FDB)...)
	lines = append(lines, describe("route", have.Routes, want.Routes)...)
	lines = append(lines, describe("routing rule", have.Rules, want.Rules)...)
	for _, s := range want.Sysctls.Minus(have.Sysctls) {
		lines = append(lines, fmt.Sprintf("sysctl %s is not %s", s.Path, s.Value))
	}
	for id, t := range want.Tables {
		lines = append(lines, tables[id].Describe(t)...)
	}
	slices.Sort(lines)
	return lines
}

func describe[T comparable](kind string, have, want set.Set[T]) []string {
	var lines []string
	for _, v := range want.Minus(have) {
		lines = append(lines, fmt.Sprintf("%s is missing: %v", kind, v))
	}
	for _, v := range have.Minus(want) {
		lines = append(lines, fmt.Sprintf("%s is left over: %v", kind, v))
	}
	return lines
}

// Patch updates s from the plan of one complete Want (desired state) to the plan of the next. A plan is the kernel
// state that is computed from a Want. The arguments of Patch are the plans of the two partial Wants from
// desired.ChangeOf. It returns the differences between the tables of those two partial plans. The result omits the
// addition or deletion of a balancer chain if other ports or services also use that chain. Patch adds the changed
// endpoint slots to both arguments.
func (s *State) Patch(before, after *State) TableChanges {
	s.Addrs.Patch(before.Addrs, after.Addrs)
	s.Neighbors.Patch(before.Neighbors, after.Neighbors)
	s.FDB.Patch(before.FDB, after.FDB)
	s.Routes.Patch(before.Routes, after.Routes)
	s.Rules.Patch(before.Rules, after.Rules)
	s.Sysctls.Patch(before.Sysctls, after.Sysctls)
	changes := make(TableChanges)
	for id, t := range after.Tables {
		ruleset.PutChangedSlots(before.Tables[id], t, s.Tables[id])
		changes[id] = s.Tables[id].Patch(ruleset.Diff(before.Tables[id], t), t)
	}
	return changes
}
