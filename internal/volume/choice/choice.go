// Package choice contains the rules for the record of which copies of a volume are superseded. Managers and nodes both
// store it. See "Choices outlive the state" in manager/volumes/DESIGN.md.
package choice

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/volume/movekind"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

// ReportWait is how long a writer's start waits, after a recovery, for a node that may have stored a later choice.
const ReportWait = 30 * time.Second

// IsLater reports whether a was made after b. Either may be nil. Log indexes also grow across recoveries.
func IsLater(a, b *clusterpb.CopyChoice) bool {
	return cmp.Or(cmp.Compare(a.GetVersion(), b.GetVersion()), a.GetAt().AsTime().Compare(b.GetAt().AsTime())) > 0
}

// Same reports whether two records describe one directory of one node.
func Same(a, b *clusterpb.VolumeCopy) bool {
	return a.GetNodeId() == b.GetNodeId() && proto.Equal(a.GetCreatedAt(), b.GetCreatedAt())
}

// Superseded returns a choice's entry for a copy, or nil if the choice does not supersede it. A host can rejoin under
// another node ID, so the ID only distinguishes the clones of the kept copy.
func Superseded(made *clusterpb.CopyChoice, c *clusterpb.VolumeCopy) *clusterpb.VolumeCopy {
	mayBeKept := proto.Equal(made.GetKept().GetCreatedAt(), c.GetCreatedAt())
	for _, entry := range made.GetSuperseded() {
		if Same(entry, c) || !mayBeKept && proto.Equal(entry.GetCreatedAt(), c.GetCreatedAt()) {
			return entry
		}
	}
	return nil
}

// Failovers returns a volume's automatic failovers whose old copy no user has removed or chosen, oldest first.
func Failovers(v *clusterpb.Volume) (moves []*clusterpb.VolumeMove) {
	for _, m := range append(slices.Clone(v.GetEarlierFailovers()), v.GetMove()) {
		onSource := func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == m.GetSource() && !c.GetRemoved() }
		isKept := m.GetRetiredBy() != "" || slices.ContainsFunc(v.GetCopies(), onSource)
		if movekind.RulesOf(m).Automatic && m.GetPhase() == volume.Done && isKept {
			moves = append(moves, m)
		}
	}
	return moves
}
