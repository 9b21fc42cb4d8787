// Package lineage attributes the backups at a destination to the copies of a cluster that stored them. Each recovery
// starts a new line of history, and the earlier line may still be running. See DESIGN.md.
package lineage

import (
	"fmt"
	"time"

	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	idLayout = "20060102T150405.000000000Z"
	// silence is the minimum time without a backup after which an earlier line counts as ended.
	silence = 7 * 24 * time.Hour
)

// Origin is the relation of a backup to a cluster.
type Origin int

const (
	// Own backups belong to the cluster's current line.
	Own Origin = iota
	// Inherited backups are from before the cluster's last recovery. The cluster that stored them may still need them.
	Inherited
	// Other backups are those of a line that has run in parallel.
	Other
)

// ID identifies the line that a recovery has started. It is empty for a cluster that was never recovered. The epoch
// cannot serve, because hosts whose clocks are behind derive the same epoch from the same backup.
func ID(r *clusterpb.Recovery) string {
	if r.GetAt() == nil {
		return ""
	}
	return r.GetAt().AsTime().Format(idLayout)
}

// SettledAt returns the time from which a cluster may delete [Inherited] backups, provided that none is [Other]. By
// then, a cluster that still ran would have stored another backup.
func SettledAt(c *clusterpb.Cluster) time.Time {
	at, spec := c.GetRecovery().GetAt().AsTime(), c.GetBackups().GetSpec()
	return backup.DueAfter(spec, backup.DueAfter(spec, at.Add(silence)))
}

// Warnings describes the problems at a schedule's destination that no user has acknowledged. Either may be empty.
func Warnings(b *clusterpb.BackupSchedule) (shared, missing string) {
	s, destination := b.GetSurvey(), b.GetSpec().GetDestination()
	if s.GetOtherFile() != "" && s.GetOtherFile() != s.GetAcknowledgedFile() {
		shared = fmt.Sprintf("another copy of this cluster also stores backups in %s, most recently %s", destination, s.GetOtherFile())
	}
	if s.GetMissingFile() != "" {
		missing = fmt.Sprintf("the backup %s has disappeared from %s", s.GetMissingFile(), destination)
	}
	return shared, missing
}
