package ingress

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/ruleset"
)

// TestChange changes a Want at random. The incremental result must equal the result of a full plan.
func TestChange(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	w := random(rng)
	known := plan(w, exampleFacts())
	const steps = 150
	parts := 0
	for step := range steps {
		next := altered(rng, w)
		c, ok := changeOf(w, next)
		if !ok {
			t.Fatalf("step %d: everything is made anew", step)
		}
		parts += len(c.was.Ports) + c.was.Services.Len()
		whole := plan(next, exampleFacts())
		want := diffTables(known, whole)
		maps.DeleteFunc(want, func(id ruleset.ID, c ruleset.Changes) bool { return id.Name == ruleset.Zones && c.Len() == 0 })
		got := known.patch(planElements(c.was, exampleFacts()), planElements(c.is, exampleFacts()))
		if lines := drift(known, whole); len(lines) > 0 {
			t.Fatalf("step %d: it differs from the whole: %q", step, lines)
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("step %d: changes of the tables (-of the whole +of the differences):\n%s", step, diff)
		}
		w = next
	}
	if most := steps * (len(w.Ports) + w.Services.Len()) / 2; parts > most {
		t.Errorf("%d ports and services were looked at, want %d at most", parts, most)
	}
}

// random returns the desired state of one of three nodes, with tasks in three networks.
func random(rng *rand.Rand) *Want {
	w := example()
	w.Networks, w.Services, w.Ports, w.Tasks = labNetworks(), byVirtual(), nil, nil
	w.Nodes[0].Attachments, w.Nodes[1].Attachments = nil, nil
	for range 10 {
		w = altered(rng, w)
	}
	return w
}

// altered returns the Want after one to three random changes.
func altered(rng *rand.Rand, old *Want) *Want {
	w := *old
	for range 1 + rng.IntN(3) {
		number := 10 + rng.IntN(30)
		where := []string{"ingress", "front", "back", "vault"}
		rng.Shuffle(3, func(i, j int) { where[i+1], where[j+1] = where[j+1], where[i+1] })
		var attachments []Attachment
		for _, network := range where[:1+rng.IntN(4)] {
			attachments = append(attachments, Attachment{network, numbered(network, number)})
		}
		endpoints := func(network string, least, most int) (addrs [][]netip.Addr) {
			for i := least; i < most; i++ {
				if rng.IntN(3) > 0 {
					addrs = append(addrs, numbered(network, i))
				}
			}
			return addrs
		}
		switch rng.IntN(5) {
		case 0: // add, remove or replace a local task
			w.Tasks = slices.DeleteFunc(slices.Clone(w.Tasks), func(t Task) bool { return t.ID == fmt.Sprint(number) })
			if rng.IntN(2) == 0 {
				w.Tasks = append(w.Tasks, Task{ID: fmt.Sprint(number), Attachments: attachments, Ports: []Listener{{unix.IPPROTO_TCP, uint16(80 + rng.IntN(2))}}})
			}
		case 1, 2: // the same for a remote task
			w.Nodes = slices.Clone(w.Nodes)
			n := &w.Nodes[rng.IntN(len(w.Nodes))]
			have := make(map[string][]netip.Addr)
			for _, a := range n.Attachments {
				have[a.Network] = slices.DeleteFunc(slices.Clone(a.Addrs), func(a netip.Addr) bool { return slices.Contains(numbered("ingress", number), a) })
			}
			for _, a := range attachments {
				have[a.Network] = append(have[a.Network], a.Addrs...)
			}
			n.Attachments = nil
			for _, network := range slices.Sorted(maps.Keys(have)) {
				n.Attachments = append(n.Attachments, Attachment{network, slices.Compact(slices.SortedFunc(slices.Values(have[network]), netip.Addr.Compare))})
			}
		case 3: // a port
			p := Port{Protocol: unix.IPPROTO_TCP, Published: uint16(8000 + rng.IntN(8)), HostMode: rng.IntN(4) == 0}
			for i := range rng.IntN(3) {
				p.Allow = append(p.Allow, host(numbered("front", number+i)[0]))
			}
			w.Ports = slices.DeleteFunc(slices.Clone(w.Ports), func(o Port) bool { return o.key() == p.key() && rng.IntN(3) > 0 })
			for _, a := range endpoints("ingress", 10+rng.IntN(28), 40) {
				p.Endpoints = append(p.Endpoints, Endpoint{netip.AddrPortFrom(a[0], 80), netip.AddrPortFrom(a[1], 80)})
			}
			w.Ports = append(w.Ports, p)
		case 4: // a service
			i := rng.IntN(8)                                                           // a task belongs to one service
			s := Service{Network: "front", Virtual: numbered("front", 100+i/2+i%2*64)} // two share their balancers
			for _, a := range endpoints("front", 10+4*i, 14+4*i) {
				s.Endpoints = append(s.Endpoints, a...)
			}
			w.put(s)
			if rng.IntN(6) == 0 {
				w.Services = w.Services.With(nil, fmt.Sprint(s.Virtual))
			}
		}
	}
	return &w
}

// numbered returns the IPv4 and the IPv6 address with a number in a network of the lab.
func numbered(network string, number int) []netip.Addr {
	for _, n := range labNetworks() {
		if n.ID == network {
			four := n.Subnets[0].Addr().As4()
			four[3] = byte(number)
			return []netip.Addr{netip.AddrFrom4(four), netip.MustParseAddr(fmt.Sprintf("%s%d", n.Subnets[1].Addr(), number))}
		}
	}
	return nil
}

// TestEverythingDependsOnIt checks the changes that force a full rebuild.
func TestEverythingDependsOnIt(t *testing.T) {
	for name, alter := range map[string]func(*Want){
		"another address here":      func(w *Want) { w.Self.Underlay = addr("10.77.0.99") },
		"a network more":            func(w *Want) { w.Networks = append(labNetworks(), w.Networks...) },
		"a port of the node's own":  func(w *Want) { w.Own = []Listener{{unix.IPPROTO_TCP, 2377}} },
		"a node less":               func(w *Want) { w.Nodes = w.Nodes[1:] },
		"another address of a node": func(w *Want) { w.Nodes[1].Addrs = nil },
		"another port between them": func(w *Want) { w.Port = 4790 },
	} {
		w := example()
		alter(w)
		if _, ok := changeOf(example(), w); ok {
			t.Errorf("%s: only a part is made anew", name)
		}
	}
	c, ok := changeOf(example(), example())
	if !ok || len(c.is.Ports)+c.is.Services.Len()+len(c.is.Nodes) > 0 {
		t.Errorf("nothing differs, and %+v, %t is looked at", c.is, ok)
	}
}

// TestEqualParts checks that the comparison covers every field of a port and a service.
func TestEqualParts(t *testing.T) {
	eachField(t, Port.equal, Port{
		Protocol: 6, Published: 1, HostMode: true, Endpoints: []Endpoint{{}}, At: netip.MustParsePrefix("::/0"), Allow: []netip.Prefix{{}}, OnDemand: "web",
	})
	eachField(t, Service.equal, Service{Network: "x", Virtual: []netip.Addr{{}}, Endpoints: []netip.Addr{{}}, OnDemand: "web"})
}

// eachField zeroes each field of full in turn and checks that equal detects it. All fields of full
// must be set.
func eachField[T any](t *testing.T, equal func(T, T) bool, full T) {
	t.Helper()
	if !equal(full, full) {
		t.Errorf("%+v differs from itself", full)
	}
	for i := range reflect.TypeFor[T]().NumField() {
		less := full
		field := reflect.ValueOf(&less).Elem().Field(i)
		if field.IsZero() {
			t.Fatalf("%s of %T is not set", reflect.TypeFor[T]().Field(i).Name, full)
		}
		field.SetZero()
		if equal(full, less) {
			t.Errorf("%T: %s is not compared", full, reflect.TypeFor[T]().Field(i).Name)
		}
	}
}
