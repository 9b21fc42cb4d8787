package kernel

import (
	"maps"
	"slices"

	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
)

// Remove deletes everything that uses our reserved names and numbers, even if other software created it. Sysctls are
// not restored, because other software may rely on them by now.
func (k *Handle) Remove() error {
	for _, fam := range netstate.TableFamilies(k.IPv6) {
		for _, name := range []string{ruleset.Mesh, ruleset.Zones, ruleset.Calls, reserved.AttemptsTable} {
			if err := ruleset.Remove(ruleset.ID{Family: fam, Name: name}); err != nil {
				return err
			}
		}
	}
	links, err := k.TaskLinks()
	if err != nil {
		return err
	}
	for name := range links {
		if err := k.DeleteLink(name); err != nil {
			return err
		}
	}
	have := netstate.New()
	on, err := k.readOverlays(have)
	if err != nil {
		return err
	}
	if err := k.readRoutes(have, on); err != nil {
		return err
	}
	if err := k.readRules(have); err != nil {
		return err
	}
	if err := k.deleteStale(on, have, netstate.New()); err != nil {
		return err
	}
	return TryAll(slices.Collect(maps.Keys(on)), k.DeleteLink)
}
