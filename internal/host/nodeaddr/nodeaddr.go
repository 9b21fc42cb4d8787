// Package nodeaddr decides which IP addresses a node may use. The daemon applies these rules
// to the flags of init, join and move, and the leader applies them to the nodes that join and register.
package nodeaddr

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/netip"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Check returns an error if an address is never valid as a node's advertised or data-path address. A loopback address
// passes; see [CheckShared].
func Check(a netip.Addr) error {
	switch a = a.Unmap(); {
	case !a.IsValid() || a.Zone() != "":
		return errors.New("use an IP address, without a port or zone")
	case a.IsUnspecified() || a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255}) || a.Is6() && a.IsLinkLocalUnicast():
		return errors.New("it is not routable; use a unicast address that other nodes can reach")
	}
	return nil
}

// CheckShared returns an error if an address is not valid as a node's data-path address in a cluster with
// several nodes.
func CheckShared(a netip.Addr) error {
	if a.IsLoopback() {
		return errors.New("other nodes cannot reach it: a loopback address only works in a single-node cluster")
	}
	return Check(a)
}

// CheckAmong returns an error if a node cannot register with a data-path address in a cluster of
// these nodes. Nodes that are down are ignored. The private address of a worker with no inbound port may be reused.
func CheckAmong(nodes iter.Seq[*clusterpb.Node], nodeID string, a netip.Addr) error {
	if err := Check(a); err != nil {
		return err
	}
	for n := range nodes {
		other, ok := dataAddr(n)
		if !ok || n.GetId() == nodeID {
			continue
		}
		if err := cmp.Or(CheckShared(a), admitsOthers(n)); err != nil {
			return err
		}
		if other == a.Unmap() && lifecycle.Connected(n) && !IsTunneled(n.GetDescription().GetControlAddr()) {
			return fmt.Errorf("node %s (%s) already uses it and is connected; change the address of one of them", n.GetId(), n.GetDescription().GetHostname())
		}
	}
	return nil
}

// CheckJoinable returns an error if a cluster of these nodes would reject every new node, regardless of the
// new node's address.
func CheckJoinable(nodes iter.Seq[*clusterpb.Node]) error {
	for n := range nodes {
		if err := admitsOthers(n); err != nil {
			return err
		}
	}
	return nil
}

func admitsOthers(n *clusterpb.Node) error {
	if a, ok := dataAddr(n); ok && a.IsLoopback() {
		return fmt.Errorf(`node %s uses the loopback address %s, which limits the cluster to one node: run "muster swarm move --advertise-addr IP" on it first`,
			n.GetDescription().GetHostname(), a)
	}
	return nil
}

// dataAddr returns the data-path address of a node, unless the node has none or is down.
func dataAddr(n *clusterpb.Node) (netip.Addr, bool) {
	a, err := netip.ParseAddr(n.GetDescription().GetDataAddr())
	return a.Unmap(), err == nil && !lifecycle.Down(n)
}
