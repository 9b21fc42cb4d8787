// Package replaced contains the rules for the snapshots in which a restore keeps the data that it replaces. See "Undoing
// a restore" in worker/volumes/DESIGN.md.
package replaced

import (
	"strings"
	"time"

	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Retention is how long a node keeps replaced data.
const Retention = 24 * time.Hour

// idPrefix marks the snapshots. Users cannot choose an ID, and it survives the loss of a snapshot's record.
const idPrefix = "replaced-"

// NewID returns the ID of a new snapshot.
func NewID() string { return idPrefix + id.New() }

// IsID reports whether the snapshot with an ID has replaced data.
func IsID(snapshotID string) bool { return strings.HasPrefix(snapshotID, idPrefix) }

// Name returns the name of the snapshot that a restore leaves.
func Name(restoreID string) string { return "before-restore." + id.Short(restoreID) }

// Expiry returns the time at which the node deletes a snapshot.
func Expiry(s *nodepb.VolumeSnapshot) time.Time { return s.GetCreatedAt().AsTime().Add(Retention) }

// RestoreBytes returns the space that a restore of snapshots in place needs. Replaced data is renamed, not copied.
func RestoreBytes(snapshots ...*nodepb.VolumeSnapshot) (total int64) {
	for _, s := range snapshots {
		if !s.GetReflink() && !IsID(s.GetId()) {
			total += s.GetSizeBytes()
		}
	}
	return total
}
