package testrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/scratch"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxNodes is the number of nodes on which a test is tried. Only a node can tell whether its disk has room.
	maxNodes = 3
	// maxText limits the stored reason and output, in bytes.
	maxText = 1024
)

// test runs and records a test. blocked is true if it could not run. An error means that nothing was recorded.
func (s *Tester) test(ctx context.Context, st *state.State, sub subject, progress func(string)) (t *clusterpb.BackupTest, blocked bool, _ error) {
	t = &clusterpb.BackupTest{Settings: sub.settings(), Command: text.Clean(cmp.Or(sub.policy.GetBackupTestCommand(), policy.Ready), maxQuoted)}
	if err := s.run(ctx, st, sub, t, progress); err != nil {
		t.Err, blocked = errtext.Brief(err), !errdefs.IsDataLoss(err)
	}
	t.At = timestamppb.Now()
	err := s.update(ctx, sub, func(status *clusterpb.BackupTestStatus) { record(status, t, blocked) })
	if err != nil || blocked {
		return t, blocked, err
	}
	for name := range t.GetBackupIds() {
		if err := s.nodes.StoreMarks(ctx, s.cfg.Store.State(), s.cfg.Store.ID(), name); err != nil {
			progress("the destination does not have the verdict yet (the leader retries): " + errtext.Brief(err))
		}
	}
	return t, false, nil
}

// run fills in the description of a test as far as the test gets.
func (s *Tester) run(ctx context.Context, st *state.State, sub subject, t *clusterpb.BackupTest, progress func(string)) error {
	svc, next, err := volumeapi.TestedService(st, sub.name, sub.policy.GetBackupTestService(), sub.home(st))
	if err != nil {
		return err
	}
	t.Service = svc.GetSpec().GetName() // it determines who may read the errors below
	task, err := sub.task(st, svc, next, time.Now())
	if err != nil {
		return err
	}
	nodes, err := sub.place(st, task, time.Now())
	if err != nil {
		return err
	}
	capture, err := s.cfg.NewestCapture(ctx, st, sub.name, sub.series.GetId())
	if err != nil {
		return err
	}
	t.At, t.CapturedAt, t.BackupIds = timestamppb.Now(), capture[sub.name].GetAt(), make(map[string]string)
	for name, b := range capture {
		t.BackupIds[name] = b.GetId()
	}
	if err := s.keepFailure(ctx, st, sub, capture, progress); err != nil {
		return err
	}
	volumes, err := sub.targets(st, task, capture)
	if err != nil {
		return err
	}
	if err := s.update(ctx, sub, func(status *clusterpb.BackupTestStatus) { status.Running = proto.CloneOf(t) }); err != nil {
		return err
	}
	var first error
	for _, n := range nodes {
		t.Hostname = lifecycle.NodeName(n)
		r := &nodepb.TestBackupRequest{Assignment: assign(st, task, n), Volumes: volumes, Command: sub.policy.GetBackupTestCommand()}
		result, err := s.runOn(ctx, n, r, progress)
		if err == nil || errdefs.IsDataLoss(err) || ctx.Err() != nil {
			t.Err, t.Output = text.Clean(result.GetErr(), maxText), tail(result.GetOutput(), maxText)
			return err
		}
		progress(errtext.Brief(err))
		first = cmp.Or(first, err)
	}
	return first
}

// keepFailure stores the failure of another test of a capture at the destination, because a state before format 7 has
// only the latest verdict.
func (s *Tester) keepFailure(ctx context.Context, st *state.State, sub subject, capture map[string]*nodepb.RepositoryBackup, progress func(string)) error {
	topic := mark.TestTopic(repository.Digest(sub.name), sub.settings())
	isOtherFailure := func(m *nodepb.BackupMark) bool { return m.GetKind() == mark.Failed && m.GetTopic() != topic }
	if !slices.ContainsFunc(capture[sub.name].GetMarks(), isOtherFailure) {
		return nil
	}
	progress(fmt.Sprintf(`this backup has failed another test, and stays doubtful: if that test was wrong, run "muster volume backups create %s" `+
		`and "muster volume backups accept %[1]s"`, sub.name))
	for name := range capture {
		if err := s.nodes.StoreMarks(ctx, st, s.cfg.Store.ID(), name); err != nil {
			return err
		}
	}
	return nil
}

// place returns the nodes to try. The copy's own node comes first, because it already has the image, the host's files,
// the secrets and the repository's password.
func (s subject) place(st *state.State, task *clusterpb.Task, now time.Time) ([]*clusterpb.Node, error) {
	able, objections := scheduler.PlaceScratch(st, task, now)
	if len(able) == 0 {
		return nil, errtext.Preconditionf("no node can run another task of service %s: %s", task.GetServiceName(), objections)
	}
	if i := slices.Index(able, s.home(st)); i > 0 {
		able = slices.Concat(able[i:i+1], able[:i], able[i+1:])
	}
	return able[:min(len(able), maxNodes)], nil
}

// targets returns the backups of a capture that a task mounts, starting with the subject's.
func (s subject) targets(st *state.State, task *clusterpb.Task, capture map[string]*nodepb.RepositoryBackup) (targets []*nodepb.RestoreVolumesRequest_Target, _ error) {
	others := slices.DeleteFunc(spec.VolumesOf(task, nil), func(name string) bool { return name == s.name || capture[name] == nil })
	for _, name := range append([]string{s.name}, others...) {
		b := capture[name]
		set, _ := state.BackupSet(st, name)
		// The backup of an earlier volume with that name may belong to another team. The series need not have recorded
		// the backup yet, because the results of a group are recorded one by one.
		if !slices.ContainsFunc(currentSeries(st, set), func(own *clusterpb.BackupSeries) bool { return own.GetId() == b.GetSeries() }) {
			return nil, errtext.Preconditionf(`volume %s was replaced after the backup: run "muster volume backups create %s"`, name, s.name)
		}
		repo, err := repository.Of(st, st.Cluster().GetBackups().GetSpec(), name)
		if err != nil {
			return nil, err
		}
		targets = append(targets, &nodepb.RestoreVolumesRequest_Target{
			Volume: &clusterpb.Volume{Spec: &clusterpb.VolumeSpec{Name: name}}, Repository: repo, BackupId: b.GetId(), DiskBytes: b.GetDiskBytes(),
		})
	}
	return targets, nil
}

// assign returns a copy of a task for one attempt on a node.
func assign(st *state.State, task *clusterpb.Task, n *clusterpb.Node) *dispatchpb.TaskAssignment {
	a := &dispatchpb.TaskAssignment{Task: proto.CloneOf(task)}
	a.Task.Id, a.Task.NodeId = scratch.NewTaskID(), n.GetId()
	for name := range pod.Images(task.GetSpec()) {
		if source := plan.ImageSource(st.Nodes(), n.GetId(), pod.Pinned(task.GetImages(), name)); source != nil {
			a.Sources = append(a.Sources, source)
		}
	}
	return a
}

// runOn runs a test on a node, until that node goes down.
func (s *Tester) runOn(ctx context.Context, n *clusterpb.Node, r *nodepb.TestBackupRequest, progress func(string)) (result *nodepb.TestBackupResponse_Result, _ error) {
	ctx, stop := s.runner.While(ctx, func(st *state.State) error {
		if current, ok := st.Node(n.GetId()); !ok || lifecycle.Down(current) {
			return errtext.Preconditionf("node %s is down", lifecycle.NodeName(n))
		}
		return nil
	})
	defer stop()
	task := r.GetAssignment().GetTask()
	s.tasks.Store(task.GetId(), task)
	defer s.tasks.Delete(task.GetId())
	err := repository.Stream(ctx, s.nodes, n, nodepb.RepositoryServiceClient.TestBackup, r, func(resp *nodepb.TestBackupResponse) {
		if result = resp.GetResult(); result == nil {
			progress("node " + lifecycle.NodeName(n) + ": " + text.Clean(resp.GetMessage(), maxText))
		}
	})
	if err != nil || result == nil {
		return nil, cmp.Or(context.Cause(ctx), err, errors.New("the node has sent no result"))
	}
	return result, nil
}

// tail returns the end of an output as valid text of at most limit bytes.
func tail(output string, limit int) string {
	output = strings.TrimSpace(output)
	return text.Clean(strings.ToValidUTF8(output[max(0, len(output)-limit):], ""), limit)
}
