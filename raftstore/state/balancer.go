package state

import (
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	balancerByStack = iota
	balancerByName
	balancerByNetwork
	balancerByPort
	balancerByAddress
)

// KindBalancer is the kind of balancers.
const KindBalancer Kind = "balancer"

func balancerKind() *kind[*clusterpb.Balancer] {
	return &kind[*clusterpb.Balancer]{
		name: KindBalancer,
		key:  (*clusterpb.Balancer).GetId,
		indexes: []func(*clusterpb.Balancer) []string{
			balancerByStack:   func(b *clusterpb.Balancer) []string { return []string{b.GetSpec().GetStack()} },
			balancerByName:    func(b *clusterpb.Balancer) []string { return []string{balancerName(b.GetSpec())} },
			balancerByNetwork: func(b *clusterpb.Balancer) []string { return []string{b.GetSpec().GetNetwork()} },
			balancerByPort: func(b *clusterpb.Balancer) (texts []string) {
				for _, key := range balancerKeys(b.GetPorts()) {
					texts = append(texts, key.String())
				}
				return texts
			},
			balancerByAddress: func(b *clusterpb.Balancer) []string { return b.GetVirtual().GetAddresses() },
		},
		item: func(b *clusterpb.Balancer) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Balancer{Balancer: b}}
		},
		object: (*raftpb.SnapshotItem).GetBalancer,
		shiftTimes: func(old *clusterpb.Balancer, by time.Duration) *clusterpb.Balancer {
			b := shallow(old)
			b.Virtual = shiftAllocation(b.GetVirtual(), by)
			return b
		},
	}
}

// balancerName returns STACK/NAME, which is unique.
func balancerName(s *clusterpb.BalancerSpec) string { return s.GetStack() + "/" + s.GetName() }

// balancerKeys returns the keys of the published ports that have a number.
func balancerKeys(ports []*clusterpb.BalancerPort) (keys []port.Key) {
	for _, p := range ports {
		for _, pub := range p.GetPublished() {
			if pub.GetPort() != 0 {
				keys = append(keys, port.Key{Protocol: port.Protocol(p), Number: pub.GetPort()})
			}
		}
	}
	return keys
}

// Balancer returns the balancer with that ID.
func Balancer(s *State, id string) (*clusterpb.Balancer, bool) { return objectsOf(s).balancers.get(id) }

// BalancerByName returns the balancer of a stack that has the name.
func BalancerByName(s *State, stackName, name string) (*clusterpb.Balancer, bool) {
	return objectsOf(s).balancerWith(balancerByName, stackName+"/"+name)
}

// Balancers yields all balancers, ordered by ID.
func Balancers(s *State) iter.Seq[*clusterpb.Balancer] { return objectsOf(s).balancers.all() }

// StackBalancers yields the balancers of a stack, ordered by ID.
func StackBalancers(s *State, stackName string) iter.Seq[*clusterpb.Balancer] {
	return objectsOf(s).balancers.with(balancerByStack, stackName)
}

// balancerWith returns the first balancer that has the index value.
func (o *objects) balancerWith(index int, value string) (*clusterpb.Balancer, bool) {
	for b := range o.balancers.with(index, value) {
		return b, true
	}
	return nil, false
}

// removeBalancers removes the balancers that a change retires. If the change removes the stack, all of the stack's
// balancers are removed.
func (tx *tx) removeBalancers(c *raftpb.ChangeStack) {
	// Collect first, because the table must not be written during iteration.
	for _, b := range slices.Collect(tx.balancers.with(balancerByStack, c.GetName())) {
		retired := func(ref *clusterpb.ObjectRef) bool {
			return ref.GetKind() == clusterpb.ObjectRef_KIND_BALANCER && ref.GetId() == b.GetId()
		}
		if c.GetRemove() || slices.ContainsFunc(c.GetRetired(), retired) {
			remove(tx, &tx.balancers, b)
		}
	}
}

// putBalancers creates or replaces the balancers of a change.
func (tx *tx) putBalancers(c *raftpb.ChangeStack) error {
	for _, p := range c.GetBalancers() {
		if err := tx.putBalancer(c.GetName(), p); err != nil {
			errCause, message := split(err)
			return reject(errCause, "balancer %s: %s", balancerName(p.GetSpec()), message)
		}
	}
	return nil
}

func (tx *tx) putBalancer(stackName string, p *raftpb.PutBalancer) error {
	old, exists := tx.balancers.get(p.GetId())
	other, taken := tx.balancerWith(balancerByName, balancerName(p.GetSpec()))
	switch {
	case p.GetId() == "" || p.GetSpec().GetName() == "":
		return reject(invalid, "it needs an id and a name")
	case p.GetSpec().GetStack() != stackName || exists && old.GetSpec().GetStack() != stackName:
		return reject(invalid, "it does not belong to stack %s", stackName)
	case taken && other != old:
		return reject(alreadyExists, "it exists already")
	}
	b := &clusterpb.Balancer{Id: p.GetId(), Version: old.GetVersion(), CreatedAt: old.GetCreatedAt(), Spec: p.GetSpec()}
	if !exists {
		b.CreatedAt = timestamppb.New(tx.now)
	}
	var err error
	if b.Virtual, err = tx.balancerVirtual(old, p.GetSpec()); err != nil {
		return err
	}
	if b.Ports, err = tx.publishBalancer(old, p.GetSpec()); err != nil {
		return err
	}
	if !proto.Equal(b, old) {
		b.Version = tx.index
		set(tx, &tx.balancers, b)
	}
	return nil
}

// balancerVirtual returns the VIPs that a balancer gets with its next spec.
func (tx *tx) balancerVirtual(old *clusterpb.Balancer, next *clusterpb.BalancerSpec) (*clusterpb.Attachment, error) {
	n, ok := tx.NetworkByName(next.GetNetwork())
	switch {
	case !ok:
		return nil, reject(notFound, "there is no network %q", next.GetNetwork())
	case n.GetId() == network.Ingress || network.IsPredefined(n.GetId()) || n.GetSpec().GetLocal():
		return nil, reject(invalid, "network %s does not connect the tasks of different nodes", next.GetNetwork())
	case !spec.BalancerHasVirtual(next):
		return nil, nil //nolint:nilnil // the balancer has no VIP
	case old.GetVirtual().GetNetworkId() == n.GetId():
		return old.GetVirtual(), nil
	}
	return tx.chooseVirtual(n)
}

// nodePorts holds the allocation state while the published ports of one balancer are chosen.
type nodePorts struct {
	*objects
	old   *clusterpb.Balancer
	own   map[port.Key]string // see ownPorts
	taken map[port.Key]bool   // the ports that the next spec names, and those allocated so far
}

// publishBalancer returns the ports of a balancer's spec, with a number for each published port. If a port is already
// in use, publishBalancer returns an error. An optional port is omitted instead.
func (o *objects) publishBalancer(old *clusterpb.Balancer, next *clusterpb.BalancerSpec) (ports []*clusterpb.BalancerPort, err error) {
	if !slices.ContainsFunc(next.GetPorts(), func(p *clusterpb.BalancerPort) bool { return len(p.GetPublished()) > 0 }) {
		return next.GetPorts(), nil
	}
	if n, _ := o.networks.get(network.Ingress); n.GetRemoved() {
		return nil, reject(precondition, "no port can be published without an ingress network: create one with network create --ingress")
	}
	c := nodePorts{objects: o, old: old, own: o.ownPorts(nil, nil), taken: make(map[port.Key]bool)}
	for _, key := range balancerKeys(old.GetPorts()) {
		delete(c.own, key)
	}
	for _, key := range balancerKeys(next.GetPorts()) {
		if c.taken[key] {
			return nil, reject(invalid, "port %s is published twice", key)
		}
		c.taken[key] = true
	}
	for _, p := range next.GetPorts() {
		p = shallow(p)
		if p.Published, err = c.publish(p); err != nil {
			return nil, err
		}
		ports = append(ports, p)
	}
	return ports, nil
}

func (c nodePorts) publish(p *clusterpb.BalancerPort) (published []*clusterpb.PublishedPort, err error) {
	for _, pub := range p.GetPublished() {
		if pub.GetPort() == 0 {
			pub = shallow(pub)
			if pub.Port = c.choose(p); pub.GetPort() == 0 {
				return nil, reject(exhausted, "no port of %s is free for %s", port.IngressRange(), port.ProtocolName(p.GetProtocol()))
			}
		}
		if err := c.check(port.Key{Protocol: port.Protocol(p), Number: pub.GetPort()}); err == nil {
			published = append(published, pub)
		} else if !pub.GetOptional() {
			return nil, err
		}
	}
	return published, nil
}

// choose returns a node port for p, or 0 if none is free. If the balancer already had a port with the same name or port
// number, p inherits the node port from that old port. New node ports are allocated downward, because manifests tend to
// request ports at the bottom of the range.
func (c nodePorts) choose(p *clusterpb.BalancerPort) uint32 {
	free, had := port.IngressRange(), balancerKeys(c.old.GetPorts())
	take := func(n uint32) bool {
		key := port.Key{Protocol: port.Protocol(p), Number: n}
		if n < free.First || n > free.Last || c.taken[key] || c.check(key) != nil {
			return false
		}
		c.taken[key] = true
		return true
	}
	if i := previousPort(c.old.GetPorts(), p); i >= 0 {
		for _, pub := range c.old.GetPorts()[i].GetPublished() {
			if take(pub.GetPort()) {
				return pub.GetPort()
			}
		}
	}
	for n := free.Last; n >= free.First; n-- {
		// Skip the balancer's old node ports, because a later port in the spec may still keep one of them.
		if !slices.Contains(had, port.Key{Protocol: port.Protocol(p), Number: n}) && take(n) {
			return n
		}
	}
	return 0
}

// previousPort returns the position of the old port that p replaces, or -1.
func previousPort(old []*clusterpb.BalancerPort, p *clusterpb.BalancerPort) int {
	if i := slices.IndexFunc(old, func(o *clusterpb.BalancerPort) bool { return o.GetName() == p.GetName() }); i >= 0 {
		return i
	}
	return slices.IndexFunc(old, func(o *clusterpb.BalancerPort) bool {
		return o.GetPort() == p.GetPort() && port.Protocol(o) == port.Protocol(p)
	})
}

// check rejects a port that the cluster, a service or another balancer uses.
func (c nodePorts) check(key port.Key) error {
	if owner := c.own[key]; owner != "" {
		return reject(invalid, "port %s cannot be published: %s", key, owner)
	}
	for svc := range c.services.with(serviceByPort, key.String()) {
		return reject(alreadyExists, "port %s is published by service %s", key, svc.GetSpec().GetName())
	}
	if slices.Contains(proxyPorts(), key) && c.hosts.has(hostRouted, "") {
		return rejectProxyPort(key)
	}
	return c.checkNodePort(key, c.old)
}

// checkNodePort rejects a port that is already published by a balancer, unless that balancer is the "self" argument.
func (o *objects) checkNodePort(key port.Key, self *clusterpb.Balancer) error {
	if b, ok := o.balancerWith(balancerByPort, key.String()); ok && b != self {
		return reject(alreadyExists, "port %s is published by Kubernetes Service %s", key, balancerName(b.GetSpec()))
	}
	return nil
}

// checkBalancersIn rejects the removal of a network that a balancer uses.
func (o *objects) checkBalancersIn(n *clusterpb.Network) error {
	b, used := o.balancerWith(balancerByNetwork, n.GetSpec().GetName())
	if n.GetId() == network.Ingress {
		b, used = o.balancers.first(balancerByPort)
	}
	if used {
		return reject(precondition, "network %s is in use by Kubernetes Service %s", n.GetSpec().GetName(), balancerName(b.GetSpec()))
	}
	return nil
}
