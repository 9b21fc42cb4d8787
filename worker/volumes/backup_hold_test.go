package volumes

import (
	"testing"
	"time"

	nodepb "github.com/muster/muster/proto/node/v1"
)

func TestBackupsRecordAHoldForAWeek(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		time.Sleep(time.Second)
		n.must(n.create("first"))
		_, err := n.HoldVolumeSnapshot(t.Context(), &nodepb.HoldVolumeSnapshotRequest{Name: "data", Snapshot: "s"})
		n.must(err)
		time.Sleep(6 * 24 * time.Hour)
		if n.Store.heldSince("data") == nil {
			n.t.Error("a backup does not record the hold after six days")
		}
		time.Sleep(2 * 24 * time.Hour)
		if since := n.Store.heldSince("data"); since != nil {
			n.t.Errorf("a backup records the hold of %v after eight days", since.AsTime())
		}
	})
}
