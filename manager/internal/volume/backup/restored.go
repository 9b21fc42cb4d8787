package backup

import (
	"context"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/definition"
	"github.com/muster/muster/manager/internal/volume/repository"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// followsRestore reports whether a time is shortly after a restore has filled a copy.
func (s *source) followsRestore(st *state.State, at time.Time) bool {
	v, _ := st.Volume(s.name)
	isRestored := s.isRestored(v) && !v.GetChoice().GetFailover()
	isNew := at.Sub(s.copy.GetCreatedAt().AsTime()).Abs() < followUpAge
	return isRestored && isNew
}

// followsMismatch is like followsRestore, for data that did not match its services.
func (s *source) followsMismatch(st *state.State, at time.Time) bool {
	v, _ := st.Volume(s.name)
	return s.followsRestore(st, at) && v.GetRestore().GetMismatch() != ""
}

// restoredData is the reason why no current services describe the data of the first backup after a restore.
type restoredData int

const (
	// described means that there is no such reason, or no such backup.
	described restoredData = iota
	mismatched
	withoutServices
)

// restoredData classifies the next backup of a copy. A user's backup confirms that the current services work with the data.
func (s *source) restoredData(st *state.State, why occasion) restoredData {
	last, now := s.series(st).GetStatus().GetLastSuccess(), time.Now()
	if isFirst := last == nil || last.GetInterim(); !isFirst || !s.followsRestore(st, now) {
		return described
	}
	isIdle := s.hasNoServices(st)
	switch {
	case isIdle && s.isUnchangedSinceChoice(st):
		return withoutServices
	case !isIdle && !why.manual && s.followsMismatch(st, now):
		return mismatched
	}
	return described
}

// hasNoServices reports whether a backup of the copy would have neither services nor a definition.
func (s *source) hasNoServices(st *state.State) bool {
	current := application.Of(st, s.group...).Record()
	return application.HasNoServices(current) && application.HasNoServices(lastRecord(st, current, []*source{s}, s.name))
}

// isUnchangedSinceChoice reports whether the volume's last choice has kept the copy, and nothing has written to it since.
// The undo of an idle volume's restore creates another copy, but leaves the record of that restore.
func (s *source) isUnchangedSinceChoice(st *state.State) bool {
	v, _ := st.Volume(s.name)
	kept, current := v.GetChoice().GetKept(), volume.On(s.node, s.name)
	return volume.IsCopy(current, kept) && proto.Equal(current.GetUsedAt(), kept.GetUsedAt())
}

// restoredRecord returns the record of the services that ran on a copy's restored data. It is nil if the current services
// match those or may have migrated the data, or if the repository has no such record. Without services, it is also nil if
// the repository has a later record, because the stack's other volumes may still have the data of that one.
func (s *Scheduler) restoredRecord(ctx context.Context, st *state.State, m *source, why occasion) (map[string]string, error) {
	v, _ := st.Volume(m.name)
	data := m.restoredData(st, why)
	isFromElsewhere := v.GetRestore().GetFromSnapshot() || v.GetRestore().GetSource() != m.name
	if data == described || isFromElsewhere {
		return nil, nil //nolint:nilnil // a nil map is an empty record
	}
	repo, err := repository.Of(st, destination(st), m.name) // with the backups of former keys
	if err != nil {
		return nil, err
	}
	list, err := s.list(ctx, m.node, repo)
	i := slices.IndexFunc(list, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == v.GetRestore().GetBackupId() })
	if i < 0 {
		return nil, err
	}
	recorded := application.LastWithServices(list, list[i])
	isRecorded := len(recorded.GetApplication()) > 0 && !application.HadNoServices(recorded)
	current := application.Of(st, m.group...)
	isNeeded := current.Mismatch(recorded) != "" && !current.MayMigrate(recorded, list[:i])
	if data == withoutServices {
		hadServices := func(b *nodepb.RepositoryBackup) bool { return !application.HadNoServices(b) }
		isNeeded = !slices.ContainsFunc(list[i+1:], hadServices)
	}
	if !isRecorded || !isNeeded {
		return nil, nil //nolint:nilnil // a nil map is an empty record
	}
	if recorded, err = s.nodes.Read(ctx, m.node, repo, recorded.GetId()); recorded == nil {
		return nil, asPrecondition(err)
	}
	return definition.WithCurrentVolumes(recorded.GetApplication(), st, m.name), nil
}

// coverRepairs returns the job that backs up the cluster after each change of an application whose newest backup may have
// a restored record. Such a change usually ends the mismatch, which a recovery of the earlier state would bring back.
func (s *Scheduler) coverRepairs(inv *inventory) []job.Job {
	var names []string
	for _, m := range inv.scheduled() {
		if last := m.series(inv.st).GetStatus().GetLastSuccess(); last != nil && m.followsMismatch(inv.st, last.GetAt().AsTime()) {
			names = append(names, m.name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	index := application.Of(inv.st, names...).Index()
	return []job.Job{{
		Queue: "cover", Version: strconv.FormatUint(index, 10), Retry: wait.Exact(time.Minute, time.Hour),
		Run: func(ctx context.Context) error { return s.cfg.Cluster.Cover(ctx, index) },
	}}
}
