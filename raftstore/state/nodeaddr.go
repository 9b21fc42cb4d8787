package state

import (
	"encoding/hex"
	"iter"
	"net/netip"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// loopbackKey is the index value of all loopback addresses.
const loopbackKey = "loopback"

// dataPathKeys returns the index values of a node's data-path address and WireGuard key.
func dataPathKeys(d *clusterpb.NodeDescription) (keys []string) {
	if a, err := netip.ParseAddr(d.GetDataAddr()); a.IsLoopback() {
		keys = append(keys, loopbackKey)
	} else if err == nil {
		keys = append(keys, a.Unmap().String())
	}
	if key := d.GetWireguardKey(); len(key) > 0 {
		keys = append(keys, hex.EncodeToString(key))
	}
	return keys
}

// DataPathConflicts yields the nodes that have the description's data-path address or WireGuard key, and the nodes with
// a loopback address, which conflicts with every node. A node may be yielded twice. d may be nil.
func DataPathConflicts(s *State, d *clusterpb.NodeDescription) iter.Seq[*clusterpb.Node] {
	var nodes []*clusterpb.Node
	for _, key := range append(dataPathKeys(d), loopbackKey) {
		nodes = slices.AppendSeq(nodes, objectsOf(s).nodes.with(nodeByDataPath, key))
	}
	return slices.Values(nodes)
}
