package findings

import (
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/internal/volume/standby"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// protectionFindings reports the volumes with a backup or standby setting that has no effect, or whose copies may be torn.
func protectionFindings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	all := standby.Problems(failover.At(st, now))
	isUnprotected := make(map[string]bool) // a standby that cannot take over, as during a drain, still has the data
	for name, p := range state.VolumeProtections(st) {
		_, round := state.Standby(st, name)
		torn := policy.TornCopies(p, round, state.VolumeBackupStatus(st, name).GetLastSuccess())
		all[name] = slices.Concat(all[name], p.GetProblems(), torn.Warnings())
		isUnprotected[name] = len(p.GetProblems())+len(torn.Warnings()) > 0
	}
	for name, problems := range all {
		if len(problems) > 0 {
			subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_VOLUME, Id: name, Name: name}
			f := judge.NewFinding(subject, whypb.Cause_CAUSE_VOLUME_PROTECTION_UNUSABLE, "volume "+name+": "+strings.Join(problems, "; "))
			found = append(found, finding.Rate(f, finding.StillWorks.If(!isUnprotected[name])))
		}
	}
	return found
}
