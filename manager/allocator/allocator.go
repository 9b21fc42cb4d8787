// Package allocator manages task addresses. It determines which networks a task attaches to, and assigns the task a
// free address in each network.
//
// Free addresses are derived from the cluster state that the caller plans against. As a result,
// addresses cannot leak, and the cost per task does not grow with the cluster.
package allocator

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/muster/muster/manager/allocator/ipam"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/raftstore/state"
)

// Allocator assigns addresses during one leader's term. In each network it continues after the last
// address that it assigned, so an address is not reused for a long time. It is not safe for concurrent
// use.
type Allocator struct {
	last map[string]netip.Addr // by network id; nil before the first pass
	// lastInBlock holds the last assigned address in each node's block, by node index. A block is a range of ingress
	// addresses that is reserved for the tasks of one node.
	lastInBlock map[uint32]netip.Addr
}

// Pass assigns addresses based on one snapshot of the state. It assigns each free address at most once.
type Pass struct {
	state      *state.State
	allocator  *Allocator
	taken      map[netip.Addr]bool   // assigned in this pass
	fullBlocks map[uint32]bool       // by the block's first host number
	networks   map[string]*addresses // by ID, filled on demand
}

// addresses is the allocation state of one network.
type addresses struct {
	id, name string
	hosts    network.Hosts
	// pools are tried in order. In an ingress network with blocks, the first pool has the addresses that all nodes
	// share.
	pools []*ipam.Walk
}

// New returns the allocator of a leader's term.
func New() *Allocator { return new(Allocator) }

// On starts a pass over a state.
func (a *Allocator) On(s *state.State) *Pass {
	if a.last == nil {
		a.last, a.lastInBlock = lastAssigned(s.Tasks()), make(map[uint32]netip.Addr)
	}
	maps.DeleteFunc(a.last, func(id string, _ netip.Addr) bool {
		_, exists := s.Network(id)
		return !exists
	})
	return &Pass{state: s, allocator: a, fullBlocks: make(map[uint32]bool), taken: make(map[netip.Addr]bool), networks: make(map[string]*addresses)}
}

// Attach allocates a task's addresses in all of its networks: first the ingress network, then the
// networks in its spec. If a network has no address available, nothing is allocated, and the error
// names the network in text suitable for the task's status.
func (p *Pass) Attach(t *clusterpb.Task) (list []*clusterpb.Attachment, err error) {
	return p.AttachOn(t, nil)
}

// AttachOn is like Attach, but prefers an ingress address from the block of the task's node.
func (p *Pass) AttachOn(t *clusterpb.Task, node *clusterpb.Node) (list []*clusterpb.Attachment, err error) {
	in, err := p.networksOf(t)
	if err != nil {
		return nil, err
	}
	for _, n := range in {
		addrs := p.fromBlock(n, node)
		if addrs == nil {
			addrs = p.next(n)
			p.allocator.last[n.id] = addrs[0]
		}
		p.taken[addrs[0]] = true
		list = append(list, network.Attach(n.id, addrs))
	}
	return list, nil
}

// next returns the next free host of a network, or nil.
func (p *Pass) next(n *addresses) []netip.Addr {
	for _, pool := range n.pools {
		for ; pool.Next() != nil; pool.Take() {
			if !p.taken[pool.Next()[0]] {
				return pool.Next()
			}
		}
	}
	return nil
}

// fromBlock returns the next free host of a node's block, or nil if the node has no block or the block is full.
func (p *Pass) fromBlock(n *addresses, node *clusterpb.Node) []netip.Addr {
	first, ok := n.hosts.Block(node.GetIndex())
	if !ok || n.id != network.Ingress || p.fullBlocks[first] {
		return nil
	}
	last, known := p.allocator.lastInBlock[node.GetIndex()]
	if !known {
		last = lastAssigned(p.state.TasksOn(node.GetId()))[n.id]
	}
	addrs := ipam.NewWalkWithin(n.hosts, first, first+network.BlockHosts-1, last, p.used).Take()
	if p.fullBlocks[first] = addrs == nil; addrs != nil {
		p.allocator.lastInBlock[node.GetIndex()] = addrs[0]
	}
	return addrs
}

// networksOf returns the networks of a task. It fails if any of the networks has no free address.
func (p *Pass) networksOf(t *clusterpb.Task) (list []*addresses, err error) {
	if network.Instead(t.GetSpec()) != "" {
		return nil, nil
	}
	if n, exists := p.state.Network(network.Ingress); exists {
		list = append(list, p.addresses(n))
	}
	for _, named := range t.GetSpec().GetNetworks() {
		n, exists := p.state.NetworkByName(named.GetNetwork())
		if !exists {
			return nil, fmt.Errorf("network %s was removed", named.GetNetwork())
		}
		list = append(list, p.addresses(n))
	}
	for _, n := range list {
		if p.next(n) == nil {
			return nil, errors.New(n.hosts.Full(n.name))
		}
	}
	return list, nil
}

// addresses returns the allocation state of a network.
func (p *Pass) addresses(n *clusterpb.Network) *addresses {
	if known := p.networks[n.GetId()]; known != nil {
		return known
	}
	hosts := network.HostsOf(n)
	in := &addresses{id: n.GetId(), name: n.GetSpec().GetName(), hosts: hosts}
	last := p.allocator.last[in.id]
	if in.id == network.Ingress && hosts.Last >= network.SharedHosts {
		in.pools = append(in.pools, ipam.NewWalkWithin(hosts, network.FirstHost, network.SharedHosts-1, last, p.used))
	}
	in.pools = append(in.pools, ipam.NewWalk(hosts, last, p.used))
	p.networks[n.GetId()] = in
	return in
}

// used reports whether a task or a service has the address.
func (p *Pass) used(addr netip.Addr) bool { return p.taken[addr] || p.state.AddressUsed(addr.String()) }
