package dispatcher

import (
	"bytes"
	"fmt"
	"iter"
	"net/netip"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/host/nodeaddr"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/raftstore/state"
)

// maxDescription is the maximum size of a node description in bytes. The description is stored on
// every change.
const maxDescription = 128 << 10

// checkDescription rejects a node description that is too large or has an invalid address or key. The address matters
// because other nodes send the traffic for this node's tasks to that address.
func (t *term) checkDescription(nodeID string, d *clusterpb.NodeDescription) error {
	err := checkDescriptionLimits(d)
	st := t.cfg.Store.State()
	// A connected node has already passed the conflict checks with its stored address and key.
	if n, _ := st.Node(nodeID); err == nil && lifecycle.Connected(n) &&
		n.GetDescription().GetDataAddr() == d.GetDataAddr() && bytes.Equal(n.GetDescription().GetWireguardKey(), d.GetWireguardKey()) {
		return nil
	}
	if err == nil {
		err = checkDataPathAddr(st, nodeID, d)
	}
	if err == nil {
		err = checkWireGuardKey(state.DataPathConflicts(st, d), nodeID, d.GetWireguardKey())
	}
	if err != nil {
		t.log.Warn("rejected a node description", "node", nodeID, "err", err)
	}
	return err
}

// assignTunneledAddr completes the control address of a worker with no inbound port. The address depends on the node's
// index, which a new node has not received yet.
func assignTunneledAddr(st *state.State, nodeID string, d *clusterpb.NodeDescription) {
	if n, ok := st.Node(nodeID); ok && nodeaddr.IsTunneled(d.GetControlAddr()) {
		port := netip.MustParseAddrPort(d.GetControlAddr()).Port()
		d.ControlAddr = netip.AddrPortFrom(nodeaddr.WireGuard(n.GetIndex()), port).String()
	}
}

// checkDescriptionLimits rejects a description that exceeds a limit. A real daemon stays within these limits.
func checkDescriptionLimits(d *clusterpb.NodeDescription) error {
	if n := proto.Size(d); n > maxDescription {
		return fmt.Errorf("the node description is %d KiB, but the limit is %d KiB: use fewer or shorter labels: %w",
			n>>10, maxDescription>>10, errdefs.ErrInvalidArgument)
	}
	return resource.CheckOffer(d.GetResources().GetGeneric())
}

// checkDataPathAddr rejects an address that is not a valid data-path address or that belongs to
// another connected node. An empty address is allowed: the node may not have one yet.
func checkDataPathAddr(st *state.State, nodeID string, d *clusterpb.NodeDescription) error {
	addr := d.GetDataAddr()
	if addr == "" {
		return nil
	}
	a, _ := netip.ParseAddr(addr) // a parse error gives the zero value, which the check rejects
	nodes := state.DataPathConflicts(st, d)
	if nodeaddr.IsTunneled(d.GetControlAddr()) {
		nodes = state.DataPathConflicts(st, nil) // a private address need not be unique
	}
	if nodeaddr.CheckShared(a) != nil {
		nodes = st.Nodes() // such an address conflicts with every other node
	}
	if err := nodeaddr.CheckAmong(nodes, nodeID, a); err != nil {
		return fmt.Errorf("data-path address %q of node %s: %w: %w", addr, nodeID, err, errdefs.ErrFailedPrecondition)
	}
	return nil
}

// checkWireGuardKey rejects an invalid WireGuard key or a key that belongs to another node. A duplicate key would
// misdirect the other node's traffic. An empty key is allowed: the node may not have one yet.
func checkWireGuardKey(nodes iter.Seq[*clusterpb.Node], nodeID string, key []byte) error {
	const size = 32
	switch len(key) {
	case 0:
		return nil
	case size:
	default:
		return fmt.Errorf("WireGuard key of node %s: %d bytes, not %d: %w", nodeID, len(key), size, errdefs.ErrFailedPrecondition)
	}
	for n := range nodes {
		if bytes.Equal(n.GetDescription().GetWireguardKey(), key) && n.GetId() != nodeID {
			return fmt.Errorf("WireGuard key of node %s: node %s (%s) has the same key: remove the wireguard directory in the run directory of one of them and restart its daemon: %w",
				nodeID, n.GetId(), n.GetDescription().GetHostname(), errdefs.ErrFailedPrecondition)
		}
	}
	return nil
}
