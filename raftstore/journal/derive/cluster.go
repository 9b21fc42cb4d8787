package derive

import (
	"bytes"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/format"
)

func clusterEvents(d *diff, old, now *clusterpb.Cluster) {
	s := subject{kind: event.Cluster, id: now.GetId()}
	if old == nil {
		d.add(s, event.Create, "", nil)
		return
	}
	a := attributes{}
	a.compare("format", number(format.Of(old)), number(format.Of(now)))
	a.changed(fields(old.GetSpec(), now.GetSpec()))
	d.update(s, "", a)
	backupEvents(d, s, old.GetBackups(), now.GetBackups(), old.GetRootRotation() != nil && now.GetRootRotation() == nil)
	if now.GetRecovery().GetEpoch() != old.GetRecovery().GetEpoch() {
		d.add(s, "recover", "", nil)
	}
	switch was, is := old.GetRootRotation(), now.GetRootRotation(); {
	case is != nil && !bytes.Equal(was.GetRootCa(), is.GetRootCa()):
		d.add(s, "rotate: root-ca-started", "", nil)
	case is == nil && was != nil:
		d.add(s, "rotate: root-ca", "", nil)
	}
}

// keyEvents adds an event for each cluster secret that was rotated.
func keyEvents(d *diff, old, now *clusterpb.ClusterSecrets) {
	if old == nil {
		return
	}
	s := subject{kind: event.Cluster, id: d.after.Cluster().GetId()}
	if old.GetWorkerSecret() != now.GetWorkerSecret() {
		d.add(s, "rotate: worker-token", "", nil)
	}
	if old.GetManagerSecret() != now.GetManagerSecret() {
		d.add(s, "rotate: manager-token", "", nil)
	}
	if old.GetUnlockKey() != now.GetUnlockKey() && now.GetUnlockKey() != "" {
		d.add(s, "rotate: unlock-key", "", nil)
	}
	if old.GetBackupKeyIndex() != now.GetBackupKeyIndex() {
		d.add(s, "rotate: backup-key", "", nil)
	}
	if !slices.EqualFunc(old.GetGossipKeys(), now.GetGossipKeys(), bytes.Equal) {
		d.add(s, "rotate: gossip-keys", "", nil)
	}
}
