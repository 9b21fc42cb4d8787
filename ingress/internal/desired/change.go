package desired

import (
	"iter"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/internal/sharded"
)

// change is the difference between two desired states (Wants). Old and New are partial desired states. Each contains
// only the changed parts and their dependencies. Each kernel entry is derived from one or a few parts of a Want.
// ChangeOf includes either all of those parts or none of them. The plans of Old and New therefore differ in exactly the
// same entries as the plans of the complete Wants. This makes the cost of a change independent of the number of tasks
// and services in the cluster.
type change struct{ Old, New *Want }

// ChangeOf returns the difference between prev and next. ok is false if this node, a network or a node-wide setting has
// changed, or if the other nodes differ in more than the addresses of their tasks. The entire plan depends on those.
func ChangeOf(prev, next *Want) (c change, ok bool) {
	c = change{prev.base(), next.base()}
	if !reflect.DeepEqual(c.Old, c.New) || len(prev.Nodes) != len(next.Nodes) {
		return change{}, false
	}
	for i := range prev.Nodes {
		if reflect.DeepEqual(&prev.Nodes[i], &next.Nodes[i]) { // fast, because DeepEqual skips shared slices
			continue
		}
		a, b := prev.Nodes[i], next.Nodes[i]
		removed, added := differingAttachments(a.Attachments, b.Attachments)
		a.Attachments, b.Attachments, a.Retired, b.Retired = nil, nil, nil, nil
		if !reflect.DeepEqual(a, b) {
			return change{}, false
		}
		a.Retired, b.Retired = prev.Nodes[i].Retired, next.Nodes[i].Retired
		if len(removed)+len(added) > 0 || !slices.Equal(a.Retired, b.Retired) {
			a.Attachments, b.Attachments = removed, added
			c.Old.Nodes, c.New.Nodes = append(c.Old.Nodes, a), append(c.New.Nodes, b)
		}
	}
	c.Old.Guards, c.New.Guards = prev.Guards, next.Guards
	c.Old.Outside, c.New.Outside = prev.Outside, next.Outside
	c.Old.Unknown, c.New.Unknown = prev.Unknown, next.Unknown
	removed, added := trimCommon(prev.Tasks, next.Tasks, Task.equal)
	moved, local := addrsOfTasks(removed, added), addrsOfTasks(prev.Tasks, next.Tasks)
	c.Old.Ports, c.New.Ports = differingPorts(prev.Ports, next.Ports, local, moved)
	c.Old.Services, c.New.Services = differingServices(prev.Services, next.Services, local, moved)
	c.Old.addReferences(moved, local)
	c.New.addReferences(moved, local)
	c.Old.Tasks, c.New.Tasks = tasksAt(prev.Tasks, moved), tasksAt(next.Tasks, moved)
	return c, true
}

// addReferences adds the local addresses that an endpoint or a remote task has to addrs. The kernel state for such an
// address depends on the local task.
func (w *Want) addReferences(addrs, local set.Set[netip.Addr]) {
	add := func(list iter.Seq[netip.Addr]) {
		for a := range list {
			if local.Has(a.Unmap()) {
				addrs.Add(a.Unmap())
			}
		}
	}
	for _, p := range w.Ports {
		add(p.endpointAddrs)
	}
	for _, s := range w.Services.All() {
		add(s.endpointAddrs)
	}
	for _, n := range w.Nodes {
		add(slices.Values(NodeTaskAddrs(n)))
	}
}

// tasksAt returns the tasks that have one of the addresses.
func tasksAt(tasks []Task, addrs set.Set[netip.Addr]) (some []Task) {
	for _, t := range tasks {
		if slices.ContainsFunc(TaskAddrs(t), func(a netip.Addr) bool { return addrs.Has(a) || addrs.Has(a.Unmap()) }) {
			some = append(some, t)
		}
	}
	return some
}

func (t Task) equal(o Task) bool {
	return t.ID == o.ID && t.Netns == o.Netns && t.Device == o.Device && slices.Equal(t.Ports, o.Ports) &&
		slices.EqualFunc(t.Attachments, o.Attachments, func(a, b Attachment) bool { return a.Network == b.Network && slices.Equal(a.Addrs, b.Addrs) })
}

// base returns a copy of the Want that omits the index and the potentially large collections.
func (w *Want) base() *Want {
	b := *w
	b.Nodes, b.Tasks, b.Guards, b.Ports, b.Services, b.Index = nil, nil, nil, nil, sharded.Map[Service]{}, 0
	b.Outside, b.OtherFamily = nil, nil
	b.Unknown, b.Relayed, b.Leaderless = nil, nil, false
	return &b
}

func addrsOfTasks(lists ...[]Task) set.Set[netip.Addr] {
	addrs := make(set.Set[netip.Addr])
	for _, t := range slices.Concat(lists...) {
		for _, a := range TaskAddrs(t) {
			addrs.Add(a)
			addrs.Add(a.Unmap())
		}
	}
	return addrs
}

// differingAttachments returns the addresses that are in only one of the two lists.
func differingAttachments(prev, next []Attachment) (removed, added []Attachment) {
	before, now := byNetwork(prev), byNetwork(next)
	for network, addrs := range before {
		a, b := trimCommon(addrs, now[network], func(a, b netip.Addr) bool { return a == b })
		delete(now, network)
		if len(a)+len(b) > 0 {
			removed = append(removed, Attachment{network, set.Of(a).Minus(set.Of(b))})
			added = append(added, Attachment{network, set.Of(b).Minus(set.Of(a))})
		}
	}
	for network, addrs := range now {
		added = append(added, Attachment{network, addrs})
	}
	return removed, added
}

func byNetwork(attachments []Attachment) map[string][]netip.Addr {
	m := make(map[string][]netip.Addr, len(attachments))
	for _, a := range attachments {
		if addrs, ok := m[a.Network]; ok {
			a.Addrs = slices.Concat(addrs, a.Addrs)
		}
		m[a.Network] = a.Addrs
	}
	return m
}

func (p Port) equal(o Port) bool {
	return p.Protocol == o.Protocol && p.Published == o.Published && p.HostMode == o.HostMode && p.OnDemand == o.OnDemand &&
		p.Sticky == o.Sticky && SameLimits(p, o) && slices.Equal(p.Endpoints, o.Endpoints) && slices.Equal(p.Distant, o.Distant)
}

func (p Port) endpointAddrs(yield func(netip.Addr) bool) {
	for _, e := range p.Endpoints {
		if !yield(e.Addr4.Addr()) || !yield(e.Addr6.Addr()) {
			return
		}
	}
}

func (s Service) equal(o Service) bool {
	return s.Network == o.Network && s.OnDemand == o.OnDemand && slices.Equal(s.Virtual, o.Virtual) && slices.Equal(s.Endpoints, o.Endpoints) &&
		s.Sticky == o.Sticky && reflect.DeepEqual(s.Ports, o.Ports)
}

// endpointAddrs yields the addresses that the service routes to, on any port.
func (s Service) endpointAddrs(yield func(netip.Addr) bool) {
	for _, a := range s.Endpoints {
		if !yield(a) {
			return
		}
	}
	for _, p := range s.Ports {
		for _, e := range p.Endpoints {
			if !yield(e.Addr4.Addr()) || !yield(e.Addr6.Addr()) {
				return
			}
		}
	}
}

// differingServices returns the services that differ. Like differingPorts, it also returns an unchanged service in two
// cases. Either the service routes to an address that has moved to or from this node, or the service shares a local
// endpoint with a changed service.
func differingServices(prev, next sharded.Map[Service], local, moved set.Set[netip.Addr]) (removed, added sharded.Map[Service]) {
	keys := slices.DeleteFunc(next.Since(prev), func(key string) bool { return prev.Get(key).equal(next.Get(key)) })
	touched := maps.Clone(moved)
	for _, key := range keys {
		for _, s := range []Service{prev.Get(key), next.Get(key)} {
			for a := range s.endpointAddrs {
				if local.Has(a) {
					touched.Add(a)
				}
			}
		}
	}
	if len(touched) > 0 {
		for key, s := range next.All() {
			for a := range s.endpointAddrs {
				if touched.Has(a) {
					keys = append(keys, key)
					break
				}
			}
		}
	}
	before, now := make(map[string]Service), make(map[string]Service)
	for _, key := range keys {
		before[key], now[key] = prev.Get(key), next.Get(key) // a missing service has no addresses
	}
	return removed.With(before), added.With(now)
}

// differingPorts returns the ports that differ between prev and next. It also returns an unchanged port in
// two cases: one of its endpoint addresses has moved to or from this node, or it shares a local endpoint
// address with a port that differs.
func differingPorts(prev, next []Port, local, moved set.Set[netip.Addr]) (removed, added []Port) {
	keys, touched := make(set.Set[PortKey]), maps.Clone(moved)
	before, now := trimCommon(prev, next, Port.equal)
	for _, lists := range [][2][]Port{{before, now}, {now, before}} {
		others := make(map[PortKey]Port, len(lists[1]))
		for _, p := range lists[1] {
			others[KeyOf(p)] = p
		}
		for _, p := range lists[0] {
			if other, ok := others[KeyOf(p)]; ok && p.equal(other) {
				continue
			}
			keys.Add(KeyOf(p))
			for a := range p.endpointAddrs {
				if local.Has(a) {
					touched.Add(a)
				}
			}
		}
	}
	if len(keys)+len(touched) == 0 {
		return nil, nil
	}
	affected := func(list []Port) (some []Port) {
		for _, p := range list {
			if keys.Has(KeyOf(p)) || len(touched) > 0 && slices.ContainsFunc(slices.Collect(p.endpointAddrs), touched.Has) {
				some = append(some, p)
			}
		}
		return some
	}
	return affected(prev), affected(next)
}

// trimCommon returns the lists without their common prefix and suffix.
func trimCommon[T any](a, b []T, equal func(T, T) bool) (restA, restB []T) {
	for len(a) > 0 && len(b) > 0 && equal(a[0], b[0]) {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && equal(a[len(a)-1], b[len(b)-1]) {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return a, b
}
