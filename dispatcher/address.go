package dispatcher

import (
	"bytes"
	"fmt"
	"iter"
	"net/netip"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/nodeaddr"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/resource"
)

// maxDescription is how long in bytes a node may describe itself: it is written
// down whenever it changes.
const maxDescription = 128 << 10

// maySay refuses what a node says of itself when that is too long, or when it is
// where it cannot be: every other node would send to it what is for its tasks.
func (t *term) maySay(nodeID string, d *clusterpb.NodeDescription) error {
	err := boundedDescription(d)
	if err == nil {
		err = soundAddr(t.cfg.Store.State().Nodes(), nodeID, d.GetDataAddr())
	}
	if err == nil {
		err = soundKey(t.cfg.Store.State().Nodes(), nodeID, d.GetWireguardKey())
	}
	if err != nil {
		t.log.Warn("refused what a node says of itself", "node", nodeID, "err", err)
	}
	return err
}

// boundedDescription refuses what no daemon would say of itself.
func boundedDescription(d *clusterpb.NodeDescription) error {
	if n := proto.Size(d); n > maxDescription {
		return fmt.Errorf("the node's description of itself takes %d KiB: at most %d, use fewer or shorter labels: %w",
			n>>10, maxDescription>>10, errdefs.ErrInvalidArgument)
	}
	return resource.CheckOffer(d.GetResources().GetGeneric())
}

// soundAddr refuses an address that cannot be a node's data-path address, or that
// a node which is connected has. A node may say that it has none yet.
func soundAddr(nodes iter.Seq[*clusterpb.Node], nodeID, addr string) error {
	if addr == "" {
		return nil
	}
	a, _ := netip.ParseAddr(addr) // the rule rejects the zero value
	if err := nodeaddr.CheckAmong(nodes, nodeID, a); err != nil {
		return fmt.Errorf("data-path address %q of node %s: %w: %w", addr, nodeID, err, errdefs.ErrFailedPrecondition)
	}
	return nil
}

// soundKey refuses what is no key of WireGuard, or the one of another node: others
// would send what is for that one elsewhere. A node may have none yet.
func soundKey(nodes iter.Seq[*clusterpb.Node], nodeID string, key []byte) error {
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
			return fmt.Errorf("WireGuard key of node %s: node %s (%s) has it: remove the directory wireguard in the run directory of one of them and restart its daemon: %w",
				nodeID, n.GetId(), n.GetDescription().GetHostname(), errdefs.ErrFailedPrecondition)
		}
	}
	return nil
}
