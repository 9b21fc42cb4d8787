package state

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// maxWrittenBinds limits a node's written_binds. The oldest entry is dropped first.
const maxWrittenBinds = 512

// recordBinds adds the bind mounts of a started task to its node. No watcher is notified: the entries matter only after
// the task is gone.
func (tx *tx) recordBinds(t *clusterpb.Task) {
	if !hostdata.Started(t) || !feature.DataPlacement.In(tx.cluster.one()) {
		return
	}
	for _, d := range hostdata.Of(t) {
		service := cmp.Or(oneoff.Source(pod.Main(t.GetSpec())), t.GetServiceName())
		old, ok := tx.nodes.get(t.GetNodeId())
		if !ok || slices.ContainsFunc(old.GetWrittenBinds(), func(b *clusterpb.WrittenBind) bool {
			return b.GetService() == service && b.GetSource() == d.Source && b.GetSlot() == d.Slot
		}) {
			continue
		}
		n, kept := shallow(old), old.GetWrittenBinds()[max(0, len(old.GetWrittenBinds())+1-maxWrittenBinds):]
		n.WrittenBinds = append(slices.Clone(kept), &clusterpb.WrittenBind{Service: service, Source: d.Source, Slot: d.Slot})
		tx.nodes.put(n)
	}
}
