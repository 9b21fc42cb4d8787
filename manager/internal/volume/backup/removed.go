package backup

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/retention"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/definition"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// KeepDefinition must precede the removal of a stack. If the stack has changed since a volume's last backup, it stores the
// stack's record and definition for that volume's next backup. They replace those from an earlier removal of a service.
func (s *Scheduler) KeepDefinition(ctx context.Context, st *state.State, stackName string) error {
	services := state.StackServices(st, stackName)
	return s.storeDefinition(ctx, st, stackName, func(m *source) bool {
		return m.hasOutdatedRecord(st, services) || m.needsRemovedApplication(st)
	})
}

// KeepFirstDefinition is like [Scheduler.KeepDefinition], but precedes the removal of one service. Docker's client removes
// a stack that way, so the definition from before the first removal stays.
func (s *Scheduler) KeepFirstDefinition(ctx context.Context, st *state.State, stackName string) error {
	services := state.StackServices(st, stackName)
	return s.storeDefinition(ctx, st, stackName, func(m *source) bool {
		set, _ := state.BackupSet(st, m.name)
		isNewerThanKept := func(svc *clusterpb.Service) bool {
			return svc.GetSpecVersion() > set.GetRemovedApplication().GetIndex()
		}
		return m.hasOutdatedRecord(st, services) && slices.ContainsFunc(services, isNewerThanKept)
	})
}

// hasOutdatedRecord reports whether a copy's last backup may lack the current definition of the services.
func (s *source) hasOutdatedRecord(st *state.State, services []*clusterpb.Service) bool {
	last := s.series(st).GetStatus().GetLastSuccess()
	changedSince := func(svc *clusterpb.Service) bool { return !svc.GetUpdatedAt().AsTime().Before(last.GetAt().AsTime()) }
	mayHaveRestoredRecord := s.followsMismatch(st, last.GetAt().AsTime())
	return last.GetInterim() || mayHaveRestoredRecord || slices.ContainsFunc(services, changedSince)
}

// storeDefinition stores a stack's record and definition for each of its volumes that has a copy that needs them.
func (s *Scheduler) storeDefinition(ctx context.Context, st *state.State, stackName string, needs func(*source) bool) error {
	for set := range state.BackupSets(st) {
		name := set.GetName()
		isOwned := stack.Of(volumeapi.Named(st, name).GetSpec()) == stackName
		if !isOwned || !slices.ContainsFunc(currentSources(st, name), needs) {
			continue
		}
		record := application.Of(st, name).Record()
		if application.HasNoServices(record) {
			continue // the remaining services have not run on the data
		}
		removed := &clusterpb.RemovedApplication{Record: definition.AddTo(record, st, name), At: timestamppb.Now(), Index: st.Index}
		if err := s.update(ctx, st, name, func(set *clusterpb.BackupSet) { set.RemovedApplication = removed }); err != nil {
			return err
		}
	}
	return nil
}

// needsRemovedApplication reports whether a removed stack ran on a copy, which has had no complete backup since.
func (s *source) needsRemovedApplication(st *state.State) bool {
	set, _ := state.BackupSet(st, s.name)
	removed, series := set.GetRemovedApplication(), s.series(st)
	last := series.GetStatus().GetLastSuccess()
	ranOnCopy := series != nil && series.GetIndex() <= removed.GetIndex()
	isStored := last.GetAt().AsTime().After(removed.GetAt().AsTime()) && !last.GetInterim()
	return removed != nil && ranOnCopy && !isStored
}

// discardRemovedApplications returns the changes that delete the removed applications that no backup needs. It does not
// use the inventory, which is empty without a destination.
func discardRemovedApplications(st *state.State) (changes []*raftpb.Change) {
	for set := range state.BackupSets(st) {
		if set.GetRemovedApplication() == nil {
			continue
		}
		isNeeded := slices.ContainsFunc(currentSources(st, set.GetName()), func(s *source) bool { return s.needsRemovedApplication(st) })
		if !isNeeded || hasSuccessor(st, set) {
			set = proto.CloneOf(set)
			set.RemovedApplication = nil
			changes = append(changes, state.PutBackupSet(set))
		}
	}
	return changes
}

// hasSuccessor reports whether a service that mounts a set's volume is newer than the set's removed application.
func hasSuccessor(st *state.State, set *clusterpb.BackupSet) bool {
	return slices.ContainsFunc(st.VolumeUsers()[set.GetName()], func(name string) bool {
		svc, _ := st.ServiceByName(name)
		return svc.GetSpecVersion() > set.GetRemovedApplication().GetIndex()
	})
}

// keepDefinitions keeps the backup whose definition a kept backup without services uses, as long as an older backup with
// services stays. A restore would otherwise deploy that older definition.
func keepDefinitions(list []*nodepb.RepositoryBackup, kept retention.Kept) {
	byTime := func(a, b *nodepb.RepositoryBackup) int { return a.GetAt().AsTime().Compare(b.GetAt().AsTime()) }
	last, hasKeptDefinition := make(map[string]string), make(map[string]bool) // by series
	for _, b := range slices.SortedStableFunc(slices.Values(list), byTime) {
		series, isKept := b.GetSeries(), kept[b.GetId()] != nil
		switch {
		case !application.HadNoServices(b):
			last[series] = b.GetId()
			hasKeptDefinition[series] = hasKeptDefinition[series] || isKept
		case isKept && hasKeptDefinition[series] && kept[last[series]] == nil:
			kept[last[series]] = []retention.Reason{retention.Definition}
		}
	}
}

// lastRecord returns the record and the definition of the services that last ran on a member of a group. The argument is
// the group's current record.
func lastRecord(st *state.State, record map[string]string, members []*source, name string) map[string]string {
	needsRemoved := func(m *source) bool { return m.name == name && m.needsRemovedApplication(st) }
	if application.HasNoServices(record) && slices.ContainsFunc(members, needsRemoved) {
		set, _ := state.BackupSet(st, name)
		return set.GetRemovedApplication().GetRecord()
	}
	return definition.AddTo(record, st, name)
}
