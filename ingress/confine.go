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

// overlookConfined removes from the observed state the entries that confine added for tasks that
// are not in the Want yet. They are not stale: without them, those tasks would have external access
// until the next Want.
func overlookConfined(p *Plane, have *state, w *Want) {
	named := make(map[string]bool)
	for _, t := range w.Tasks {
		named[t.ID] = true
	}
	networks := byID(w.Networks)
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, t := range p.attached {
		if named[id] {
			continue
		}
		for _, table := range have.tables {
			if set := table.Sets[ruleset.Confined]; set != nil {
				for _, a := range confined(t, networks) {
					delete(set.Elements, ruleset.Element{Key: string(a.Unmap().AsSlice())})
				}
			}
		}
	}
}

func byID(networks []Network) map[string]Network {
	m := make(map[string]Network)
	for _, n := range networks {
		m[n.ID] = n
	}
	return m
}
