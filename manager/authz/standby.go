package authz

import (
	"cmp"
	"fmt"

	"github.com/muster/muster/internal/volume/policy"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/protect"
	"github.com/muster/muster/proto/access"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/template"
)

// checkStandbys authorizes changed standby settings like a move, because they select a node that receives the data.
func checkStandbys(s *Scope, c *raftpb.Change) error {
	return checkEach(protect.Edits(s.st, c), func(e protect.Edit) error {
		kept := func(key string) bool { return e.Old[key] == e.Volume.GetLabels()[key] }
		if kept(policy.StandbyLabel) && kept(policy.IntervalLabel) {
			return nil
		}
		live := volumeapi.Named(s.st, e.Volume.GetName())
		if live == nil && e.Old == nil && e.Volume.GetLabels()[policy.StandbyLabel] == policy.Off && !template.Has(e.Volume.GetName()) {
			return nil
		}
		if err := s.check(access.MoveVolume, volumeObject(cmp.Or(live.GetSpec(), e.Volume))); err != nil {
			return fmt.Errorf("changing a standby needs the permission to move the volume: %w", err)
		}
		return nil
	})
}
