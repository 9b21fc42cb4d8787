package exposure

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/rank"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Volume has the facts about one volume.
type Volume struct {
	View *controlpb.VolumeView
	// Repositories and HasFiles are as in [rank.Input].
	Repositories map[string]rank.Repository
	HasFiles     bool
	// Mismatched is true if other images, settings or secrets than the current ones ran on the newest backup's data.
	Mismatched bool
	// Err is the reason why the volume's repository cannot be read.
	Err error
}

func (v Volume) name() string { return v.View.GetVolume().GetSpec().GetName() }

func (v Volume) isSubjectOf(f *clusterpb.Finding) bool {
	if hasCause(f, whypb.Cause_CAUSE_STAGING_SPACE_LOW) {
		return finding.VictimOf(f.GetKey()) == finding.Victim{Kind: finding.VictimVolume, Name: v.name()}
	}
	return f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_VOLUME && f.GetSubject().GetName() == v.name()
}

func (v Volume) isUnused() bool {
	mayHaveData := func(h *controlpb.VolumeHolder) bool {
		return volume.HasData(h.GetVolume()) || volume.Untracked(h.GetVolume())
	}
	return !slices.ContainsFunc(v.View.GetHolders(), mayHaveData) && !rank.IsLost(v.View)
}

func (inv Inventory) ofVolume(v Volume) *backuppb.Exposure {
	e := &backuppb.Exposure{Kind: KindVolume, Name: v.name(), Findings: inv.findings(v.isSubjectOf)}
	spec, protection := v.View.GetVolume().GetSpec(), v.View.GetProtection()
	isKept := !v.View.GetVolume().GetRemoved() && !protection.GetBackupOff()
	var gaps []string
	switch origin := anonymous.Of(v.View); {
	case volume.IsExternal(spec):
		e.ClusterLoss = &backuppb.Loss{Extent: unknown, Note: "external"}
		e.NodeLoss, isKept = e.GetClusterLoss(), isKept && spec.GetOptions()["type"] != "tmpfs"
		gaps = []string{"its data is outside muster's storage: back it up with another tool"}
	case v.isUnused():
		e.ClusterLoss = &backuppb.Loss{Extent: nothing, Note: "unused"}
		e.NodeLoss, isKept = e.GetClusterLoss(), false
	case origin != nil:
		e.ClusterLoss = &backuppb.Loss{Extent: everything}
		e.NodeLoss, isKept = e.GetClusterLoss(), isKept && origin.GetExpiresAt() == nil
		gaps = []string{fmt.Sprintf("it is anonymous, so the next task starts without its data: mount a named volume at %s", origin.GetTarget())}
	default:
		gaps = inv.assess(v, e)
	}
	e.Gaps = policy.TornCopies(protection, v.View.GetStandby().GetRound(), v.View.GetBackup().GetLastSuccess()).Warnings()
	if isKept {
		e.Gaps, e.Unprotected = append(e.Gaps, gaps...), needsAction(e)
	}
	return e
}

// assess sets the losses of a named volume, and returns its gaps. The cluster's row has those of the destination.
func (inv Inventory) assess(v Volume, e *backuppb.Exposure) (gaps []string) {
	var gap string
	e.NodeLoss, gap = inv.backupLoss(v, e.GetFindings())
	e.ClusterLoss = e.GetNodeLoss()
	if round := inv.usableStandby(v); round != nil {
		e.NodeLoss = &backuppb.Loss{Extent: changes, Since: round.GetCapturedAt(), Note: "standby"}
	}
	state, stateGaps := inv.stateLoss()
	switch {
	case len(stateGaps) > 0:
		e.ClusterLoss = state // the state has the keys of the repositories
	case v.View.GetProtection().GetBackupSchedule() == "":
		gaps = append(gaps, fmt.Sprintf(`it has no scheduled backups: run "muster volume update --backup daily %s"`, v.name()))
	case gap != "":
		gaps = append(gaps, gap)
	}
	if v.Mismatched && e.GetClusterLoss().GetExtent() == changes {
		// The differences are not named, because the user may be unable to read those services.
		gaps = append(gaps, fmt.Sprintf(`its newest backup does not match the current release, settings or secrets: `+
			`once the application works, run "muster volume backups create %s"`, v.name()))
	}
	return gaps
}

// usableStandby returns the round that a restore would use after the loss of the volume's node, or nil.
func (inv Inventory) usableStandby(v Volume) *clusterpb.StandbyRound {
	standby := v.View.GetStandby()
	if standby.GetRound() == nil || standby.GetProblem() != "" {
		return nil
	}
	lost := proto.CloneOf(v.View)
	for _, h := range lost.GetHolders() {
		h.Down = true
	}
	r := rank.Copies(rank.Input{Name: v.name(), Repositories: v.Repositories, View: lost, HasFiles: v.HasFiles, Now: inv.Now})
	if r.Best == nil || r.Best.Kind != rank.Standby {
		return nil
	}
	return standby.GetRound()
}

// backupLoss returns the loss that remains after a restore from the backups. Among separate copies, the worst counts.
func (inv Inventory) backupLoss(v Volume, findings []*clusterpb.Finding) (worst *backuppb.Loss, gap string) {
	isDamage := func(f *clusterpb.Finding) bool {
		return hasCause(f, whypb.Cause_CAUSE_BACKUP_CHECK_FAILED) && f.GetSeverity() == finding.SeverityError
	}
	switch {
	case inv.DestinationErr != nil:
		return unreadable(), ""
	case slices.ContainsFunc(findings, isDamage):
		return &backuppb.Loss{Extent: unknown, Note: finding.Code(whypb.Cause_CAUSE_BACKUP_CHECK_FAILED)}, ""
	case v.Err != nil:
		return unreadable(), "its backups" + Unreadable + errtext.Brief(v.Err)
	}
	for _, repositories := range v.byCopy() {
		loss, reason := inv.rankedLoss(v, rank.Copies(rank.Input{
			Name: v.name(), Repositories: repositories, HasFiles: v.HasFiles, BackupsOnly: true, Now: inv.Now,
		}))
		if loss.GetExtent() != changes {
			return loss, reason
		}
		if worst == nil || loss.GetSince().AsTime().Before(worst.GetSince().AsTime()) {
			worst = loss
		}
	}
	return worst, ""
}

// byCopy returns the repositories once for each separate copy of the volume, with only that copy's backups.
func (v Volume) byCopy() (all []map[string]rank.Repository) {
	holders := rank.CurrentHolders(v.View)
	if len(holders) <= 1 || v.Repositories == nil {
		return append(all, v.Repositories)
	}
	for _, h := range holders {
		repositories, r := maps.Clone(v.Repositories), v.Repositories[v.name()]
		r.Backups = slices.DeleteFunc(slices.Clone(r.Backups), func(b *nodepb.RepositoryBackup) bool {
			return b.GetHostname() != h.GetHostname() || !r.CreatedAt[b.GetSeries()].Equal(h.GetVolume().GetCreatedAt().AsTime())
		})
		repositories[v.name()] = r
		all = append(all, repositories)
	}
	return all
}

func (inv Inventory) rankedLoss(v Volume, r rank.Ranking) (_ *backuppb.Loss, gap string) {
	create := fmt.Sprintf(`run "muster volume backups create %s"`, v.name())
	newest := r.Best
	if newest == nil {
		newest = r.Doubtful
	}
	switch {
	case newest == nil || rank.Predates(newest.At, v.View.GetVolume(), v.View.GetBackup()):
		return &backuppb.Loss{Extent: everything}, "the destination has no backup of it: " + create
	case newest.Empty && v.HasFiles:
		return &backuppb.Loss{Extent: everything}, "its newest backup is empty: " + create
	case r.Best != nil:
		return inv.sinceBackup(timestamppb.New(newest.At)), ""
	}
	note, remedy := "doubtful", create
	switch newest.Doubt {
	case rank.FailedTest, rank.AfterFailure:
		note = finding.Code(whypb.Cause_CAUSE_BACKUP_TEST_FAILED)
		remedy = fmt.Sprintf(`if the data is intact, %s and "muster volume backups test %s", or "muster volume backups accept %[2]s" `+
			`if that test was changed or turned off`, create, v.name())
	case rank.AfterHold:
		remedy = fmt.Sprintf(`if the data is intact, remove the held snapshots in "muster volume snapshot ls %s", and %s`, v.name(), create)
	case rank.Shrunk:
		note = finding.Code(whypb.Cause_CAUSE_VOLUME_BACKUP_SHRUNK)
		remedy = fmt.Sprintf(`if that is intended, run "muster volume backups accept %s"`, v.name())
	default:
	}
	return &backuppb.Loss{Extent: unknown, Note: note}, fmt.Sprintf("a recovery would wait for a choice, because the newest backup %s: %s", newest.Doubt, remedy)
}
