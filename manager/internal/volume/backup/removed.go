package backup

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/definition"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// KeepDefinition must precede the removal of a stack. If the stack has changed since a volume's last backup, it stores
// the stack's record and definition for that volume's next backup.
func (s *Scheduler) KeepDefinition(ctx context.Context, st *state.State, stackName string) error {
	services := state.StackServices(st, stackName)
	isOutdated := func(m *source) bool {
		backedUp := m.series(st).GetStatus().GetLastSuccess().GetAt().AsTime()
		return slices.ContainsFunc(services, func(svc *clusterpb.Service) bool { return !svc.GetUpdatedAt().AsTime().Before(backedUp) })
	}
	for set := range state.BackupSets(st) {
		name := set.GetName()
		isOwned := stack.Of(volumeapi.Named(st, name).GetSpec()) == stackName
		if !isOwned || !slices.ContainsFunc(currentSources(st, name), isOutdated) {
			continue
		}
		removed := &clusterpb.RemovedApplication{
			Record: definition.AddTo(application.Of(st, name).Record(), st, name), At: timestamppb.Now(), Index: st.Index,
		}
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

// lastRecord returns the record and the definition of the services that last ran on a member of a group. The argument is
// the group's current record.
func lastRecord(st *state.State, record map[string]string, members []*source, name string) map[string]string {
	record = definition.AddTo(record, st, name)
	needsRemoved := func(m *source) bool { return m.name == name && m.needsRemovedApplication(st) }
	if application.HasNoServices(record) && slices.ContainsFunc(members, needsRemoved) {
		set, _ := state.BackupSet(st, name)
		return set.GetRemovedApplication().GetRecord()
	}
	return record
}
