package authz

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/policy"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/protect"
	"github.com/muster/muster/manager/internal/volume/standby"
	"github.com/muster/muster/proto/access"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/template"
)

// checkStandbys authorizes changed standby settings like a move, because they select a node that receives the data.
func (s *Scope) checkStandbys(c *raftpb.Change) error {
	return checkEach(protect.Edits(s.st, c), func(e protect.Edit) error {
		kept := func(key string) bool { return e.Old[key] == e.Volume.GetLabels()[key] }
		if kept(policy.StandbyLabel) && kept(policy.IntervalLabel) && kept(policy.FailoverAfterLabel) && kept(policy.FailoverMaxAgeLabel) {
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

// automaticFailovers authorizes each volume that a change exposes to an automatic failover like a manual one. The setting
// extends to a volume's group, which may include another team's volume.
func (d diff) automaticFailovers() error {
	before := sync.OnceValue(func() map[string]bool { return standby.FailsOver(d.before.st) })
	for name, covered := range standby.FailsOver(d.after.st) {
		if covered && !before()[name] && d.after.volume(access.MoveVolume, name) != nil { // its text could name that volume
			return fmt.Errorf("an automatic failover needs the permission to move every volume of the same tasks: %w", errdefs.ErrPermissionDenied)
		}
	}
	return nil
}
