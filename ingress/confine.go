package ingress

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"

	"github.com/muster/muster/ingress/ruleset"
)

// confined returns the task's addresses that have no external access: those in internal networks,
// or all of them if the task is in no other user-defined network.
func confined(t Task, networks map[string]Network) (addrs []netip.Addr) {
	internal, open := false, false
	for _, a := range t.Attachments {
		n := networks[a.Network]
		internal = internal || n.Internal
		open = open || !n.Internal && !n.Ingress
	}
	for _, a := range t.Attachments {
		if networks[a.Network].Internal || internal && !open {
			addrs = append(addrs, a.Addrs...)
		}
	}
	return addrs
}

// confine adds the task's confined addresses to the rules before the task can send anything. A Want
// lists the task only after it is attached.
func (k *kernel) confine(t Task, networks []Network) error {
	addrs := confined(t, byID(networks))
	for _, fam := range tableFamilies(k.ipv6) {
		table := ruleset.New(fam)
		for _, a := range ofFamily(addrs, fam == nftables.TableFamilyIPv6) {
			table.PutConfined(a)
		}
		add := ruleset.Changes{AddElements: map[string]map[ruleset.Element]string{
			ruleset.Confined: table.Sets[ruleset.Confined].Elements,
		}}
		if err := ruleset.Apply(add, table); err != nil {
			return fmt.Errorf("leave the task no way out: %w", err)
		}
	}
	return nil
}

// byID indexes networks by their ID.
func byID(networks []Network) map[string]Network {
	m := make(map[string]Network)
	for _, n := range networks {
		m[n.ID] = n
	}
	return m
}
