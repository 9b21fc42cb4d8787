package backup

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/internal/volume/repokey"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/definition"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// followsMismatch reports whether a time is shortly after a restore has filled a copy with data that did not match its
// services.
func (s *source) followsMismatch(st *state.State, at time.Time) bool {
	v, _ := st.Volume(s.name)
	isNew := at.Sub(s.copy.GetCreatedAt().AsTime()).Abs() < followUpAge
	return s.isFromBackup(v) && isNew && v.GetRestore().GetMismatch() != ""
}

// isFromBackup is like isRestored, but is false once a failover has replaced the restored data.
func (s *source) isFromBackup(v *clusterpb.Volume) bool {
	return s.isRestored(v) && !v.GetChoice().GetFailover()
}

// hasRestoredData reports whether a backup is the first one after a restore, and no services describe its data: they do
// not match it, or there are none. A user's backup confirms that the current services work with the data.
func (s *source) hasRestoredData(st *state.State, why occasion) bool {
	v, _ := st.Volume(s.name)
	last := s.series(st).GetStatus().GetLastSuccess()
	if isFirst := last == nil || last.GetInterim(); !isFirst || !s.isFromBackup(v) {
		return false
	}
	return s.lacksServices(st) || !why.manual && s.followsMismatch(st, time.Now())
}

// lacksServices reports whether a backup of the copy would have neither services nor a definition.
func (s *source) lacksServices(st *state.State) bool {
	return application.HasNoServices(lastRecord(st, application.Of(st, s.group...).Record(), []*source{s}, s.name))
}

// restoredRecord returns the record of the services that ran on a copy's restored data. It is nil if the current services
// match those, or if the repository has no such record.
func (s *Scheduler) restoredRecord(ctx context.Context, st *state.State, m *source, repo *nodepb.Repository) (map[string]string, error) {
	v, _ := st.Volume(m.name)
	list, err := s.list(ctx, m.node, repo)
	i := slices.IndexFunc(list, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == v.GetRestore().GetBackupId() })
	if i < 0 {
		return nil, err
	}
	recorded := application.LastWithServices(list, list[i])
	isRecorded := len(recorded.GetApplication()) > 0 && !application.HadNoServices(recorded)
	isCurrent := !m.lacksServices(st) && application.Of(st, m.group...).Mismatch(recorded) == ""
	if !isRecorded || isCurrent {
		return nil, nil //nolint:nilnil // a nil map is an empty record
	}
	if recorded, err = s.nodes.Read(ctx, m.node, repo, recorded.GetId()); recorded == nil {
		return nil, asPrecondition(err)
	}
	return withCurrentVolumes(recorded.GetApplication(), st, m.name), nil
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

// withCurrentVolumes adds the stack's volumes to an older record. The restore of a stack skips those that its newest
// backup does not list.
func withCurrentVolumes(older map[string]string, st *state.State, name string) map[string]string {
	record := make(map[string]string)
	maps.Copy(record, older)
	for key, value := range definition.AddTo(map[string]string{}, st, name) {
		if strings.HasPrefix(key, repokey.VolumeEntry) {
			record[key] = value
		}
	}
	return record
}
