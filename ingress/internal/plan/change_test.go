package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/ruleset"
)

// TestChange changes a Want at random. The incremental result must equal the result of a full plan.
func TestChange(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	w := randomWant(rng)
	known := Build(w, exampleFacts())
	const steps = 150
	parts := 0
	for step := range steps {
		next := mutateWant(rng, w)
		c, ok := desired.ChangeOf(w, next)
		if !ok {
			t.Fatalf("step %d: got a full rebuild, want an incremental change", step)
		}
		parts += len(c.Old.Ports) + c.Old.Services.Len()
		full := Build(next, exampleFacts())
		full.KeepSlots(known)
		want := netstate.DiffTables(known, full)
		maps.DeleteFunc(want, func(id ruleset.ID, c ruleset.Changes) bool { return id.Name == ruleset.Zones && c.Len() == 0 })
		got := known.Patch(Elements(c.Old, exampleFacts()), Elements(c.New, exampleFacts()))
		if lines := netstate.Drift(known, full); len(lines) > 0 {
			t.Fatalf("step %d: the patched plan differs from the full plan: %q", step, lines)
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("step %d: table changes (-full +incremental):\n%s", step, diff)
		}
		w = next
	}
	if most := steps * (len(w.Ports) + w.Services.Len()) / 2; parts > most {
		t.Errorf("%d ports and services were processed, want at most %d", parts, most)
	}
}

// randomWant returns the desired state of one of three nodes, with tasks in three networks.
func randomWant(rng *rand.Rand) *desired.Want {
	w := desiredtest.Example()
	w.Networks, w.Services, w.Ports, w.Tasks = desiredtest.LabNetworks(), desiredtest.Services(), nil, nil
	w.Nodes[0].Attachments, w.Nodes[1].Attachments = nil, nil
	for range 10 {
		w = mutateWant(rng, w)
	}
	return w
}

// mutateWant returns the Want after one to three random changes.
func mutateWant(rng *rand.Rand, old *desired.Want) *desired.Want {
	w := *old
	for range 1 + rng.IntN(3) {
		number := 10 + rng.IntN(30)
		networks := []string{"ingress", "front", "back", "vault"}
		rng.Shuffle(3, func(i, j int) { networks[i+1], networks[j+1] = networks[j+1], networks[i+1] })
		var attachments []desired.Attachment
		for _, network := range networks[:1+rng.IntN(4)] {
			attachments = append(attachments, desired.Attachment{Network: network, Addrs: desiredtest.Addrs(network, number)})
		}
		endpoints := func(network string, least, most int) (addrs [][]netip.Addr) {
			for i := least; i < most; i++ {
				if rng.IntN(3) > 0 {
					addrs = append(addrs, desiredtest.Addrs(network, i))
				}
			}
			return addrs
		}
		switch rng.IntN(6) {
		case 0: // add, remove or replace a local task
			w.Tasks = slices.DeleteFunc(slices.Clone(w.Tasks), func(t desired.Task) bool { return t.ID == fmt.Sprint(number) })
			if rng.IntN(2) == 0 {
				w.Tasks = append(w.Tasks, desired.Task{ID: fmt.Sprint(number), Attachments: attachments, Ports: []desired.Listener{{Protocol: unix.IPPROTO_TCP, Port: uint16(80 + rng.IntN(2))}}})
			}
		case 1, 2: // the same for a remote task
			w.Nodes = slices.Clone(w.Nodes)
			n := &w.Nodes[rng.IntN(len(w.Nodes))]
			have := make(map[string][]netip.Addr)
			for _, a := range n.Attachments {
				have[a.Network] = slices.DeleteFunc(slices.Clone(a.Addrs), func(a netip.Addr) bool { return slices.Contains(desiredtest.Addrs("ingress", number), a) })
			}
			for _, a := range attachments {
				have[a.Network] = append(have[a.Network], a.Addrs...)
			}
			n.Attachments = nil
			for _, network := range slices.Sorted(maps.Keys(have)) {
				n.Attachments = append(n.Attachments, desired.Attachment{Network: network, Addrs: slices.Compact(slices.SortedFunc(slices.Values(have[network]), netip.Addr.Compare))})
			}
		case 3: // a port
			p := desired.Port{Protocol: unix.IPPROTO_TCP, Published: uint16(8000 + rng.IntN(8)), HostMode: rng.IntN(4) == 0, Sticky: rng.IntN(8) == 0}
			for i := range rng.IntN(3) {
				p.Allow = append(p.Allow, cidr.Host(desiredtest.Addrs("front", number+i)[0]))
			}
			w.Ports = slices.DeleteFunc(slices.Clone(w.Ports), func(o desired.Port) bool { return desired.KeyOf(o) == desired.KeyOf(p) && rng.IntN(3) > 0 })
			for _, a := range endpoints("ingress", 10+rng.IntN(28), 40) {
				p.Endpoints = append(p.Endpoints, desired.Endpoint{Addr4: netip.AddrPortFrom(a[0], 80), Addr6: netip.AddrPortFrom(a[1], 80)})
			}
			w.Ports = append(w.Ports, p)
		case 4: // a service
			// Each service has its own range of tasks, so that no task belongs to two services.
			i := rng.IntN(8)
			// The VIPs of each pair of services are 64 apart, so that the pair shares its balancer chains.
			s := desired.Service{Network: "front", Virtual: desiredtest.Addrs("front", 100+i/2+i%2*64)}
			for _, a := range endpoints("front", 10+4*i, 14+4*i) {
				s.Endpoints = append(s.Endpoints, a...)
			}
			desiredtest.PutServices(&w, s)
			if rng.IntN(6) == 0 {
				w.Services = w.Services.With(nil, fmt.Sprint(s.Virtual))
			}
		case 5: // a service with translated ports, which shares its tasks with others
			s := desired.Service{Network: "front", Virtual: desiredtest.Addrs("front", 200+rng.IntN(4)), Sticky: rng.IntN(8) == 0}
			for i := range rng.IntN(3) {
				p := desired.VirtualPort{Listener: desired.Listener{Protocol: unix.IPPROTO_TCP, Port: uint16(8000 + i)}}
				for _, a := range endpoints("front", number, number+4) {
					p.Endpoints = append(p.Endpoints, desired.Endpoint{Addr4: netip.AddrPortFrom(a[0], 80), Addr6: netip.AddrPortFrom(a[1], 80)})
				}
				s.Ports = append(s.Ports, p)
			}
			desiredtest.PutServices(&w, s)
		}
	}
	return &w
}

// TestChangeOnAStaleNode checks that the frequent changes during a node's absence need no full plan.
func TestChangeOnAStaleNode(t *testing.T) {
	front := func(number int) []desired.Attachment {
		return []desired.Attachment{{Network: "front", Addrs: desiredtest.Addrs("front", number)}}
	}
	w := desiredtest.Example()
	w.Networks, w.Services, w.Ports, w.Tasks = desiredtest.LabNetworks(), desiredtest.Services(), nil, nil
	w.Nodes[0].Stale, w.Nodes[0].Down, w.Nodes[0].Attachments, w.Nodes[1].Manager = true, true, front(10), true
	known := Build(w, exampleFacts())
	for i, change := range []func(*desired.Want){
		func(w *desired.Want) {
			w.Tasks = []desired.Task{{ID: "new", Attachments: front(11)}}
			w.Unknown = []desired.Unknown{{Index: w.Nodes[0].Index, Addrs: desiredtest.Addrs("front", 11), Down: true}}
		},
		func(w *desired.Want) {
			w.Nodes[0].Attachments, w.Nodes[0].Retired = nil, desiredtest.Addrs("front", 10)
		},
		func(w *desired.Want) { w.Tasks, w.Unknown, w.Leaderless, w.Relayed = nil, nil, true, []string{"n2"} },
		func(w *desired.Want) { w.Nodes[0].Retired = nil },
	} {
		next := *w
		next.Nodes = slices.Clone(w.Nodes)
		change(&next)
		c, ok := desired.ChangeOf(w, &next)
		if !ok {
			t.Fatalf("step %d: got a full rebuild, want an incremental change", i)
		}
		known.Patch(Elements(c.Old, exampleFacts()), Elements(c.New, exampleFacts()))
		if lines := netstate.Drift(known, Build(&next, exampleFacts())); len(lines) > 0 {
			t.Fatalf("step %d: the patched plan differs from the full plan: %q", i, lines)
		}
		w = &next
	}
}
