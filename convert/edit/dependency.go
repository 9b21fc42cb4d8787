package edit

import (
	"slices"
	"strings"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// dependencies defines the flags for the services that tasks wait for.
func (e *Edits) dependencies() {
	remove := func(s *Spec, d *clusterpb.Dependency) {
		s.DependsOn = slices.DeleteFunc(s.DependsOn, func(old *clusterpb.Dependency) bool { return strings.EqualFold(old.GetService(), d.GetService()) })
	}
	add := func(s *Spec, d *clusterpb.Dependency) {
		remove(s, d)
		s.DependsOn = append(s.DependsOn, d)
	}
	const usage = "service that tasks wait for before they start: NAME[:started], NAME:healthy or NAME:completed"
	listFlagWithKey(e, list{"depends-on", "", usage, "add or replace a " + usage, "remove a dependency by its name"}, flags.Dependency, add, flags.Dependency, remove)
}
