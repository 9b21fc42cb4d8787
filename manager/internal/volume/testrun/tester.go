// Package testrun tests the backups of volumes by running their services on scratch copies. It runs on the leader,
// and a node does the work. See DESIGN.md.
package testrun

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Config configures a Tester. All fields are required.
type Config struct {
	Store *raftstore.Store
	// NewestCapture returns the backups that a restore of a volume's series would select, by volume name.
	NewestCapture func(ctx context.Context, st *state.State, name, series string) (map[string]*nodepb.RepositoryBackup, error)
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger
}

// Tester runs the scheduled tests, and implements BackupTestService.
type Tester struct {
	backuppb.UnimplementedBackupTestServiceServer

	cfg Config
	// runner has a lock for each volume under test.
	runner *job.Runner
	slots  *semaphore.Weighted
	nodes  *repository.Client
	tasks  sync.Map // the running scratch tasks, by ID
}

// New returns a tester that starts no scheduled test until Lead is called.
func New(cfg Config) *Tester {
	inputs := []state.Kind{state.KindCluster, state.KindSecrets, state.KindBackupSet, state.KindVolume, state.KindNode, state.KindService}
	return &Tester{cfg: cfg, runner: job.NewRunner(cfg.Store, cfg.Log, inputs...), slots: job.NewLimit(), nodes: &repository.Client{Dial: cfg.Node}}
}

// Lead runs the tests that are due until the term ends, and then returns nil.
func (s *Tester) Lead(term context.Context) error {
	s.runner.Lead(event.ByComponent(term, "backup tests"), s.plan)
	return nil
}

// TasksOn returns the scratch tasks that are running on a node, which may fetch their secrets and configs.
func (s *Tester) TasksOn(nodeID string) (tasks []*clusterpb.Task) {
	for _, stored := range s.tasks.Range {
		if t, _ := stored.(*clusterpb.Task); t.GetNodeId() == nodeID {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// plan returns the scheduled tests, which run one at a time. It also has a job for each test that is recorded as running.
// That job gets the volume's lock when the test has ended, and removes the record if the test was interrupted.
func (s *Tester) plan(st *state.State) (jobs []job.Job, _ time.Duration) {
	for set := range state.BackupSets(st) {
		for _, series := range set.GetSeries() {
			if series.GetTest().GetRunning() != nil {
				jobs = append(jobs, job.Job{Queue: "end " + set.GetName(), Run: func(ctx context.Context) error {
					return s.endInterrupted(ctx, subject{name: set.GetName(), series: series, location: set.GetLocation()})
				}})
			}
		}
	}
	// The leader's node lists the backups. After a recovery, that node has no address until it connects.
	if self, _ := st.Node(s.cfg.Store.ID()); !lifecycle.Connected(self) {
		return jobs, 0
	}
	for _, sub := range allSubjects(st) {
		if due, ok := sub.due(); ok && !sub.awaitsRestore(st) {
			jobs = append(jobs, job.Job{Queue: "test", Due: due, Run: func(ctx context.Context) error { return s.testIfDue(ctx, sub) }})
		}
	}
	slices.SortStableFunc(jobs, func(a, b job.Job) int { return a.Due.Compare(b.Due) })
	return jobs, 0
}

func (s *Tester) endInterrupted(ctx context.Context, sub subject) error {
	release, err := s.runner.Acquire(ctx, s.slots, sub.name)
	if err != nil {
		return err
	}
	defer release()
	return s.update(ctx, sub, func(status *clusterpb.BackupTestStatus) { status.Running = nil })
}

// locked calls f with the volume's lock, and with the subject as of then. It does nothing if the copy is no longer current.
func (s *Tester) locked(ctx context.Context, old subject, f func(*state.State, subject) error) error {
	release, err := s.runner.Acquire(ctx, s.slots, old.name)
	if err != nil {
		return err
	}
	defer release()
	st := s.cfg.Store.State()
	set, _ := state.BackupSet(st, old.name)
	for _, sub := range subjectsOf(st, set, state.VolumeProtection(st, old.name)) {
		if sub.series.GetId() == old.series.GetId() {
			return f(st, sub)
		}
	}
	return errtext.Preconditionf("volume %s was removed or replaced", old.name)
}

func (s *Tester) testIfDue(ctx context.Context, old subject) error {
	return s.locked(ctx, old, func(st *state.State, sub subject) error {
		if due, ok := sub.due(); !ok || due.After(time.Now()) { // a requested test came first
			return nil
		}
		_, _, err := s.test(ctx, st, sub, func(string) {})
		return err
	})
}

// TestVolumeBackup tests the newest backup of each current copy of a volume.
func (s *Tester) TestVolumeBackup(r *backuppb.TestVolumeBackupRequest, out backuppb.BackupTestService_TestVolumeBackupServer) error {
	st, name, requested := s.cfg.Store.State(), r.GetName(), time.Now()
	if volumeapi.Named(st, name) == nil {
		return errdefs.ErrNotFound.WithMessage("no volume " + text.Quote(name))
	}
	if err := feature.BackupTests.Require(st.Cluster(), "a backup test"); err != nil {
		return err
	}
	set, _ := state.BackupSet(st, name)
	subjects := subjectsOf(st, set, nil)
	if len(subjects) == 0 {
		return errtext.Preconditionf(`the current data of volume %s has no backup: run "muster volume backups create %[1]s"`, name)
	}
	// A broken stream also cancels the context.
	progress := func(message string) { _ = out.Send(&backuppb.TestVolumeBackupResponse{Message: message}) }
	for _, old := range subjects {
		if old.series.GetTest().GetRunning() != nil {
			progress("waiting for the test that is in progress")
		}
		err := s.locked(out.Context(), old, func(st *state.State, sub subject) (err error) {
			t, blocked := sub.verdict(), false
			if !sub.isCurrent(t) || !t.GetAt().AsTime().After(requested) { // otherwise it has ended while this call waited
				t, blocked, err = s.test(out.Context(), st, sub, progress)
			}
			switch {
			case err != nil:
				return err
			case blocked:
				return errtext.Preconditionf("cannot test the backup of volume %s: %s", name, t.GetErr())
			}
			return out.Send(&backuppb.TestVolumeBackupResponse{Result: t})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// update edits the status of a subject's tests, unless its backup set has another destination by now.
func (s *Tester) update(ctx context.Context, sub subject, edit func(*clusterpb.BackupTestStatus)) error {
	for ctx.Err() == nil { // a canceled test has no result
		old, _ := state.BackupSet(s.cfg.Store.State(), sub.name)
		set := proto.CloneOf(old)
		for _, series := range set.GetSeries() {
			if series.GetId() == sub.series.GetId() && set.GetLocation() == sub.location {
				series.Test = cmp.Or(series.GetTest(), new(clusterpb.BackupTestStatus))
				edit(series.GetTest())
			}
		}
		if set = format.Strip(s.cfg.Store.State().Cluster(), set); proto.Equal(old, set) {
			return nil
		}
		if err := s.cfg.Store.Propose(ctx, state.PutBackupSet(set)); !errdefs.IsConflict(err) {
			return err
		}
	}
	return context.Cause(ctx)
}
