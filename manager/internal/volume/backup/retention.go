package backup

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// rule keeps the newest backup in each of the latest periods that have one.
type rule struct {
	periods uint32
	period  func(*nodepb.RepositoryBackup) string
}

// rules returns a source's retention rules. Without any, all backups are kept. They include the rules of the group's
// other volumes, because a restore needs the whole capture, but the default never overrides an explicit retention.
func (inv *inventory) rules(s *source, latest *nodepb.RepositoryBackup) (rules []rule) {
	group := inv.on(s.node.GetId(), latest.GetGroup())
	userSet := func(m *source) bool { return m.policy.GetUserSet().GetRetention() }
	for _, member := range append([]*source{s}, group...) {
		overridden := userSet(s) && !userSet(member) && !proto.Equal(s.policy.GetRetention(), member.policy.GetRetention())
		if member != s && (!member.scheduled() || overridden) {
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

func (inv *inventory) ownRules(s *source, group []*source) []rule {
	keep := s.policy.GetRetention()
	rules := calendarRules(keep, destination(inv.st).GetTimeZone())
	// The backups for another volume's shorter period must not shorten this volume's history.
	differs := func(other *source) bool { return other.policy.GetBackupSchedule() != s.policy.GetBackupSchedule() }
	if s.scheduled() && slices.ContainsFunc(group, differs) {
		rules = append(rules, rule{keep.GetLast(), func(b *nodepb.RepositoryBackup) string {
			return backup.DueAfter(inv.schedule(s), b.GetAt().AsTime()).String()
		}})
	}
	return slices.DeleteFunc(rules, func(r rule) bool { return r.periods == 0 })
}

func calendarRules(keep *clusterpb.BackupRetention, timeZone string) []rule {
	zone, err := time.LoadLocation(timeZone)
	if err != nil {
		zone = time.UTC
	}
	by := func(layout string) func(*nodepb.RepositoryBackup) string {
		return func(b *nodepb.RepositoryBackup) string { return b.GetAt().AsTime().In(zone).Format(layout) }
	}
	return []rule{
		{keep.GetLast(), (*nodepb.RepositoryBackup).GetId},
		{keep.GetHourly(), by("2006-01-02 15 -0700")},
		{keep.GetDaily(), by(time.DateOnly)},
		{keep.GetWeekly(), func(b *nodepb.RepositoryBackup) string { return fmt.Sprint(b.GetAt().AsTime().In(zone).ISOWeek()) }},
		{keep.GetMonthly(), by("2006-01")},
		{keep.GetYearly(), by("2006")},
	}
}

// expired returns the IDs of the backups that no rule keeps. The list is ordered by time, and ends with the latest
// recorded backup of a series. Other series are unaffected.
func expired(list []*nodepb.RepositoryBackup, rules []rule) (ids []string) {
	if len(rules) == 0 {
		return nil
	}
	kept := make([][]string, len(rules)) // the periods of each rule
	for _, b := range slices.Backward(list) {
		if b.GetSeries() != list[len(list)-1].GetSeries() {
			continue
		}
		needed := false
		for i, r := range rules {
			if period := r.period(b); uint32(len(kept[i])) < r.periods && !slices.Contains(kept[i], period) {
				kept[i], needed = append(kept[i], period), true
			}
		}
		if !needed {
			ids = append(ids, b.GetId())
		}
	}
	return ids
}

// expiredVolumes returns the IDs to delete from a volume's repository. It fails if the list lacks the latest backup.
func (inv *inventory) expiredVolumes(set *clusterpb.BackupSet, list []*nodepb.RepositoryBackup) ([]string, error) {
	ids := slices.Clone(set.GetReplacedIds())
	list = slices.DeleteFunc(slices.Clone(list), func(b *nodepb.RepositoryBackup) bool { return slices.Contains(ids, b.GetId()) })
	for _, s := range inv.sources[set.GetName()] {
		last := s.series(inv.st).GetStatus().GetLastSuccess()
		i := slices.IndexFunc(list, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == last.GetName() })
		switch {
		case last == nil:
		case i < 0:
			return nil, fmt.Errorf("the leader cannot find the backup that node %s stored: all nodes must share the destination", last.GetHostname())
		case !last.GetInterim():
			exempt := func(b *nodepb.RepositoryBackup) bool {
				return b != list[i] && len(b.GetGroup()) < 2 && inv.inheritsFromContainer(s)
			}
			ids = append(ids, expired(slices.DeleteFunc(slices.Clone(list[:i+1]), exempt), inv.rules(s, list[i]))...)
		}
	}
	return ids, nil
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
