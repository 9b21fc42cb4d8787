package state

import (
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxWrittenBinds limits a node's written_binds. The oldest entry is dropped first.
const maxWrittenBinds = 512

// recordBinds adds the bind mounts of a started task to its node. No watcher is notified: the entries matter only after
// the task is gone.
func recordBinds(tx *tx, t *clusterpb.Task) {
	if !hostdata.Started(t) || !feature.DataPlacement.In(tx.cluster.one()) {
		return
	}
	for _, d := range hostdata.Of(t) {
		old, ok := tx.nodes.get(t.GetNodeId())
		if !ok || slices.ContainsFunc(old.GetWrittenBinds(), func(b *clusterpb.WrittenBind) bool {
			return b.GetService() == t.GetServiceName() && b.GetSource() == d.Source && b.GetSlot() == d.Slot
		}) {
			continue
		}
		n, kept := shallow(old), old.GetWrittenBinds()[max(0, len(old.GetWrittenBinds())+1-maxWrittenBinds):]
		n.WrittenBinds = append(slices.Clone(kept), &clusterpb.WrittenBind{Service: t.GetServiceName(), Source: d.Source, Slot: d.Slot})
		tx.nodes.put(n)
	}
}
