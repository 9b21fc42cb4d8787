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

// KeepDefinition must precede the removal of a stack or of one of its services. If the stack has changed since a volume's
// last backup, it stores the stack's record and definition for that volume's next backup. If the services are removed one
// by one, the definition from before the first removal stays.
func (s *Scheduler) KeepDefinition(ctx context.Context, st *state.State, stackName string) error {
	services := state.StackServices(st, stackName)
	isOutdated := func(m *source) bool {
		last := m.series(st).GetStatus().GetLastSuccess()
		changedSince := func(svc *clusterpb.Service) bool { return !svc.GetUpdatedAt().AsTime().Before(last.GetAt().AsTime()) }
		mayHaveRestoredRecord := m.followsMismatch(st, last.GetAt().AsTime())
		return last.GetInterim() || mayHaveRestoredRecord || slices.ContainsFunc(services, changedSince)
	}
	for set := range state.BackupSets(st) {
		name := set.GetName()
		isOwned := stack.Of(volumeapi.Named(st, name).GetSpec()) == stackName
		kept := set.GetRemovedApplication().GetIndex()
		isNewerThanKept := func(svc *clusterpb.Service) bool { return svc.GetSpecVersion() > kept }
		if !isOwned || !slices.ContainsFunc(services, isNewerThanKept) || !slices.ContainsFunc(currentSources(st, name), isOutdated) {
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
