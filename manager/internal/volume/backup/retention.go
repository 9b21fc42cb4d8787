package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// rules returns a source's retention rules. Without any, all backups are kept. They include the rules of the group's
// other volumes, because a restore needs the whole capture, but the default never overrides an explicit retention.
func (inv *inventory) rules(s *source, latest *nodepb.RepositoryBackup) (rules []retention.Rule) {
	group := inv.on(s.node.GetId(), latest.GetGroup())
	for _, member := range append([]*source{s}, group...) {
		if member != s && (!member.scheduled() || overrides(s, member)) {
			continue
		}
		own := inv.ownRules(member, group)
		if len(own) == 0 {
			return nil
		}
		rules = append(rules, own...)
	}
	return rules
}

// overrides reports whether a source has an explicit retention, and another one has a different default.
func overrides(s, other *source) bool {
	userSet := func(m *source) bool { return m.policy.GetUserSet().GetRetention() }
	return userSet(s) && !userSet(other) && !proto.Equal(s.policy.GetRetention(), other.policy.GetRetention())
}

func (inv *inventory) ownRules(s *source, group []*source) []retention.Rule {
	keep := s.policy.GetRetention()
	rules := retention.Rules(keep, destination(inv.st).GetTimeZone())
	// The backups for another volume's shorter period must not shorten this volume's history.
	differs := func(other *source) bool { return other.policy.GetBackupSchedule() != s.policy.GetBackupSchedule() }
	if s.scheduled() && keep.GetLast() > 0 && slices.ContainsFunc(group, differs) {
		rules = append(rules, inv.periodRule(s.policy.GetBackupSchedule(), keep.GetLast()))
	}
	return rules
}

// periodRule keeps one backup for each of the latest periods of a schedule.
func (inv *inventory) periodRule(schedule string, periods uint32) retention.Rule {
	spec := &clusterpb.BackupSpec{Schedule: schedule, TimeZone: destination(inv.st).GetTimeZone()}
	return retention.Rule{Reason: "period", Periods: periods, Period: func(t time.Time) string {
		return backup.DueAfter(spec, t).String()
	}}
}

// history returns a source's part of a repository's list, without the backups of other current copies and other clusters.
func (inv *inventory) history(set *clusterpb.BackupSet, s *source, list []*nodepb.RepositoryBackup) retention.History {
	if s.name == state.ImageBackups { // its backups are different images, not versions of one content
		return retention.History{}
	}
	current, series := currentSeries(inv.st, set), state.BackupSeriesOf(set, s.copy)
	h := retention.History{Series: series.GetId(), AcceptedAt: cmp.Or(series, lastAccepted(set)).GetAcceptedAt().AsTime(), AllowShrink: s.policy.GetAllowShrink()}
	h.ShrinkWaits, h.Now = inv.shrinkWaits(s), inv.now
	of := origins(inv.st, s.name, list)
	h.Backups = slices.DeleteFunc(slices.Clone(list), func(b *nodepb.RepositoryBackup) bool {
		return current[b.GetSeries()] && b.GetSeries() != h.Series || of[b.GetId()] == lineage.Other
	})
	return h
}

// planRetention returns the backups of a volume that stay. It also lists the repositories of the volume's groups.
func (s *Scheduler) planRetention(ctx context.Context, inv *inventory, name string, list []*nodepb.RepositoryBackup) (retention.Kept, error) {
	set, _ := state.BackupSet(inv.st, name)
	kept, planned := make(retention.Kept), make(map[string]bool)
	for _, m := range inv.sources[name] {
		h, recorded := inv.history(set, m, list), m.series(inv.st).GetStatus().GetLastSuccess().GetName()
		in := retention.Input{
			Name: name, Volumes: map[string]retention.History{name: h}, Former: inv.formerRules(m),
			Recorded: recorded, Retried: set.GetReplacedIds(), KeepSingles: inv.inheritsFromContainer(m),
		}
		for _, b := range h.Backups {
			if b.GetId() == recorded {
				in.Rules = inv.rules(m, b)
			}
			if b.GetSeries() != h.Series && h.Newest() != nil {
				continue
			}
			if err := s.addHistories(ctx, inv, in.Volumes, inv.on(m.node.GetId(), b.GetGroup())); err != nil {
				return nil, err
			}
		}
		for id, reasons := range retention.Plan(in) { // a former copy's backup is in the plan of each current copy
			kept[id] = append(kept[id], slices.DeleteFunc(reasons, func(r retention.Reason) bool { return slices.Contains(kept[id], r) })...)
		}
		planned[h.Series] = true
	}
	var expired []string
	for _, b := range list {
		switch {
		case kept[b.GetId()] != nil:
		case planned[b.GetSeries()]:
			kept[b.GetId()], expired = []retention.Reason{retention.Shared}, append(expired, b.GetId())
		default:
			kept[b.GetId()] = unplannedReasons(b, currentSeries(inv.st, set))
		}
	}
	own, _ := ownOnly(inv.st, name, list, expired, time.Now())
	for _, id := range own {
		delete(kept, id)
	}
	keepTested(inv.st, name, list, kept)
	keepDefinitions(list, kept)
	return kept, nil
}

// unplannedReasons returns the reasons of a backup whose copy is missing, or whose volume has no copy.
func unplannedReasons(b *nodepb.RepositoryBackup, current map[string]bool) (reasons []retention.Reason) {
	if b.GetName() != "" {
		reasons = append(reasons, retention.Named)
	}
	if current[b.GetSeries()] {
		return append(reasons, retention.All)
	}
	return append(reasons, retention.Replaced)
}

// addHistories reads the repositories of the sources that have no history yet.
func (s *Scheduler) addHistories(ctx context.Context, inv *inventory, histories map[string]retention.History, sources []*source) error {
	for _, m := range sources {
		if _, listed := histories[m.name]; listed {
			continue
		}
		list, err := s.listVolume(ctx, inv.st, m.name)
		if err != nil {
			return fmt.Errorf("list the backups of another volume of its group: %w", err)
		}
		set, _ := state.BackupSet(inv.st, m.name)
		histories[m.name] = inv.history(set, m, list)
	}
	return nil
}

// listVolume returns the backups of a volume that the leader can read.
func (s *Scheduler) listVolume(ctx context.Context, st *state.State, name string) ([]*nodepb.RepositoryBackup, error) {
	repo, err := repository.Of(st, destination(st), name)
	if err != nil {
		return nil, err
	}
	return s.list(ctx, s.self(st), repo)
}

// expiredVolumes records a volume's drops, and returns the IDs to delete from its repository. It fails if the list
// lacks the latest backup. If only a restored state records that backup, nothing expires until the next one.
func (s *Scheduler) expiredVolumes(ctx context.Context, m maintenance, list []*nodepb.RepositoryBackup) (ids []string, _ error) {
	name, failing := m.set.GetName(), make(map[string]bool)
	for _, src := range m.sources[name] {
		series := src.series(m.st)
		last := series.GetStatus().GetLastSuccess()
		if last != nil && !slices.ContainsFunc(list, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == last.GetName() }) {
			if outdatedByRecovery(m.st, series, list) {
				return nil, nil
			}
			return nil, fmt.Errorf("the leader cannot find the backup that node %s stored: all nodes must share the destination", last.GetHostname())
		}
		failing[series.GetId()] = last.GetInterim()
	}
	if err := s.recordDrops(ctx, m.inventory, name, list); err != nil {
		return nil, err
	}
	kept, err := s.planRetention(ctx, m.inventory, name, list)
	if err != nil {
		return nil, err
	}
	waiting := make(map[string]uint32)
	for _, b := range list {
		reasons := kept[b.GetId()]
		if slices.Contains(reasons, retention.Waiting) && !slices.Contains(reasons, retention.Tested) {
			waiting[b.GetSeries()]++
		}
		if reasons == nil && (!failing[b.GetSeries()] || slices.Contains(m.set.GetReplacedIds(), b.GetId())) {
			ids = append(ids, b.GetId())
		}
	}
	return ids, s.recordWaiting(ctx, m, waiting)
}

// outdatedByRecovery reports whether a series has later backups than the one that a restored state records. The original
// cluster may have deleted the recorded backup, and the later ones prove that the destination is shared.
func outdatedByRecovery(st *state.State, series *clusterpb.BackupSeries, list []*nodepb.RepositoryBackup) bool {
	recordedAt := series.GetStatus().GetLastSuccess().GetAt().AsTime()
	return !lineage.Continued(series, st.Cluster().GetRecovery()) && slices.ContainsFunc(list, func(b *nodepb.RepositoryBackup) bool {
		return b.GetSeries() == series.GetId() && b.GetAt().AsTime().After(recordedAt)
	})
}

// inheritsFromContainer reports whether a source may owe its schedule to a standalone container. The container may only
// copy files, so the inherited retention must not delete the backups that a user took of this volume alone.
func (inv *inventory) inheritsFromContainer(s *source) bool {
	record, _ := inv.st.Volume(s.name)
	reported := volume.On(s.node, s.name)
	own := cmp.Or(record.GetSpec(), reported.GetSpec()).GetLabels()[policy.BackupLabel]
	return own == "" && reported.GetContainerGroup() != "" && !destination(inv.st).GetVolumes()
}

// expiredImages returns the IDs of the images that were already unused in the oldest of the cluster's backups. It keeps
// images without a record, which belong to a state that a restore has discarded.
func expiredImages(st *state.State, list []*nodepb.RepositoryBackup, files []*backuppb.File) (ids []string) {
	set, _ := state.BackupSet(st, state.ImageBackups)
	used := plan.NamedImages(st)
	for _, b := range list {
		unusedAt := set.GetImages()[b.GetImageDigest()]
		mayUse := func(f *backuppb.File) bool {
			name, _ := backup.ParseFileName(f.GetName())
			return name.Index < unusedAt || f.GetOtherCluster() && !b.GetAt().AsTime().Truncate(time.Second).After(name.At)
		}
		inUse := used[b.GetImageDigest()] || slices.ContainsFunc(b.GetImageNames(), func(name string) bool { return used[name] })
		if unusedAt > 0 && !inUse && len(files) > 0 && !slices.ContainsFunc(files, mayUse) {
			ids = append(ids, b.GetId())
		}
	}
	return ids
}
