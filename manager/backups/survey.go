package backups

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// surveyPeriod is how often the leader lists the destination between backups.
const surveyPeriod = 5 * time.Minute

// listing has the files at the destination of a state.
type listing struct {
	st *state.State
	// index is at least that of each of the cluster's own files.
	index uint64
	all   []file
	// backups are the complete backups with the cluster's ID, ordered by index.
	backups []lineage.File
}

func newListing(st *state.State, all []file) listing {
	sizes := make(map[string]int64, len(all))
	for _, f := range all {
		sizes[f.name] = f.size
	}
	return listing{st, st.Index, all, slices.DeleteFunc(lineage.Files(sizes), func(f lineage.File) bool { return f.ClusterID != st.Cluster().GetId() })}
}

func (l listing) origin(f lineage.File) lineage.Origin {
	return f.Origin(l.st.Cluster().GetRecovery(), l.index)
}

// latest returns the last backup with an origin, by time. Its ClusterID is empty if there is none.
func (l listing) latest(origin lineage.Origin) (last lineage.File) {
	for _, f := range l.backups {
		if l.origin(f) == origin && !f.At.Before(last.At) {
			last = f
		}
	}
	return last
}

// managed returns the backups and drafts that the cluster may adopt or delete.
func (l listing) managed(now time.Time) []file {
	settled := now.After(lineage.SettledAt(l.st.Cluster())) && l.latest(lineage.Other).ClusterID == ""
	lines := make(map[string]string)
	for _, f := range l.backups {
		lines[f.String()] = f.Line
	}
	return slices.DeleteFunc(slices.Clone(l.all), func(f file) bool {
		name, _ := atomicfile.CutDraft(f.name)
		parsed, ok := backup.ParseFileName(name)
		origin := l.origin(lineage.File{FileName: parsed, Line: lines[name]})
		return !ok || origin == lineage.Other || origin == lineage.Inherited && !settled
	})
}

// marker returns the name of a backup's marker, or "" if the listing has none.
func (l listing) marker(name string) string {
	if i := slices.IndexFunc(l.backups, func(f lineage.File) bool { return f.Line != "" && f.String() == name }); i >= 0 {
		return lineage.Marker(name, l.backups[i].Line)
	}
	return ""
}

// withMarkers adds the marker after each backup that has one.
func (l listing) withMarkers(backups []string) (names []string) {
	for _, name := range backups {
		names = append(names, name, l.marker(name))
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// survey returns the problems in the listing. hostname is the leader's.
func (l listing) survey(old *clusterpb.BackupSurvey, hostname string) *clusterpb.BackupSurvey {
	next := cmp.Or(proto.CloneOf(old), new(clusterpb.BackupSurvey))
	next.OtherFile = ""
	if f := l.latest(lineage.Other); f.ClusterID != "" {
		next.OtherFile = f.String()
	}
	if slices.ContainsFunc(l.all, func(f file) bool { return f.name == next.GetMissingFile() }) {
		next.MissingFile = ""
	}
	c := l.st.Cluster()
	b := c.GetBackups()
	last, recorded := parse(c.GetId(), b.GetLastSuccess().GetName())
	_, _, isS3 := backup.S3Location(b.GetSpec().GetDestination())
	// Each manager may have a directory of its own. A backup that was never recorded may have expired the last one.
	visible := isS3 || b.GetLastSuccess().GetHostname() == hostname
	remains := slices.ContainsFunc(l.backups, func(f lineage.File) bool { return l.origin(f) == lineage.Own && f.Index >= last.index })
	if recorded && visible && !remains && b.GetFailures() == 0 && last.index >= c.GetRecovery().GetEpoch() {
		next.MissingFile = last.name
	}
	return next
}

// overtaken reports whether a restore would take a later line for this cluster's successor, and a backup prevents that.
func (l listing) overtaken(now time.Time) bool {
	own := l.latest(lineage.Own)
	return own.ClusterID != "" && slices.ContainsFunc(lineage.Lines(l.backups), func(line *lineage.Line) bool {
		return l.origin(line.Newest()) == lineage.Other && !own.At.After(line.Start) && now.Truncate(time.Second).After(line.Start)
	})
}

// record stores the problems in a listing if they have changed.
func (s *Scheduler) record(ctx context.Context, l listing) {
	old := s.cfg.Store.State().Cluster().GetBackups().GetSurvey()
	next := l.survey(old, s.cfg.Hostname)
	if feature.BackupSurveys.In(l.st.Cluster()) && !proto.Equal(next, cmp.Or(old, new(clusterpb.BackupSurvey))) {
		_ = s.cfg.Store.Propose(ctx, state.RecordBackupSurvey(l.st.Cluster().GetBackups().GetVersion(), next)) // the next survey repeats it
	}
}

// watch surveys the destination until the term ends. Its errors are not findings, because a key may be write-only.
func (s *Scheduler) watch(term context.Context) {
	for wait.Sleep(term, surveyPeriod) {
		if s.cfg.Store.State().Cluster().GetBackups() == nil || s.turn.Acquire(term, 1) != nil {
			continue
		}
		l, err := s.list(term)
		if err == nil {
			s.record(term, l)
		}
		s.turn.Release(1)
		if err == nil && l.overtaken(time.Now()) {
			err = s.Cover(term, math.MaxUint64)
		}
		if err != nil {
			s.cfg.Log.DebugContext(term, "cannot survey the backup destination", "err", err)
		}
	}
}

// list lists the schedule's destination.
func (s *Scheduler) list(ctx context.Context) (listing, error) {
	st := s.cfg.Store.State()
	if st.Cluster().GetBackups() == nil {
		return listing{}, errNoSchedule
	}
	defer s.web.CloseIdleConnections()
	to, err := s.destinationOf(st)
	if err != nil {
		return listing{}, s.destinationError(ctx, st, err)
	}
	all, err := to.list(ctx, prefixOf(st.Cluster().GetId()))
	if err != nil {
		return listing{}, s.destinationError(ctx, st, err)
	}
	l := newListing(st, all)
	l.index = s.cfg.Store.State().Index
	return l, nil
}
