package tasknet

import (
	"fmt"

	"github.com/google/nftables"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/ruleset"
)

// Confine adds the task's addresses that have no external access to the nftables rules, before the task can send
// anything. Waiting for the next desired state would be too late, because that state lists the task only after the task
// is attached.
func Confine(k *kernel.Handle, t desired.Task, networks []desired.Network) error {
	addrs := desired.ConfinedAddrs(t, desired.NetworksByID(networks))
	for _, fam := range netstate.TableFamilies(k.IPv6) {
		table := ruleset.New(fam)
		for _, a := range cidr.OfFamily(addrs, fam == nftables.TableFamilyIPv6) {
			table.PutConfined(a)
		}
		add := ruleset.Changes{AddElements: map[string]map[ruleset.Element]string{
			ruleset.Confined: table.Sets[ruleset.Confined].Elements,
		}}
		if err := ruleset.Apply(add, table); err != nil {
			return fmt.Errorf("block the task's external traffic: %w", err)
		}
	}
	return nil
}
