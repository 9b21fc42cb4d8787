package worker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/task"
)

// renewalPeriod is the interval at which all tasks are updated, so that their service account tokens are renewed.
const renewalPeriod = 30 * time.Second

// fileRefresher is an executor that can update the live files of a container at any time.
type fileRefresher interface {
	RefreshFiles(ctx context.Context, r executor.Request) error
}

// liveFiles keeps the live files of containers in line with their tasks' assignments.
type liveFiles struct {
	executor fileRefresher
	tasks    func() map[string]task.Snapshot
	changed  wait.Signal
	nodeIP   string
	log      *slog.Logger
	// renewed is [Config.Renewed]. New credentials may have new root certificates.
	renewed func() <-chan struct{}
	// synced holds each task as it was at its last successful update.
	synced map[string]task.Snapshot
}

func (l *liveFiles) run(ctx context.Context) error {
	b := wait.Jittered(200*time.Millisecond, 30*time.Second)
	renewals := time.Tick(renewalPeriod)
	for {
		var renewed <-chan struct{}
		if l.renewed != nil {
			renewed = l.renewed()
		}
		var retry <-chan time.Time
		if l.sync(ctx) {
			b.Reset()
		} else {
			retry = time.After(b.Next())
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.changed:
		case <-retry:
		case <-renewed:
			l.synced = nil
		case <-renewals:
			l.synced = nil
		}
	}
}

// sync updates the tasks that have a new assignment or have reported a new status. The status matters because a
// container that was being created during the last update may have older files.
func (l *liveFiles) sync(ctx context.Context) (ok bool) {
	before := l.synced
	l.synced, ok = make(map[string]task.Snapshot), true
	for id, s := range l.tasks() {
		if s.Released || !hasLiveFiles(s.Task) {
			continue
		}
		var err error
		if last := before[id]; last.Task != s.Task || !last.Status.GetAt().AsTime().Equal(s.Status.GetAt().AsTime()) {
			for i := range s.Task.GetSpec().GetContainers() {
				err = errors.Join(err, l.executor.RefreshFiles(ctx, executor.Request{Task: pod.Narrow(s.Task, i), NodeIP: l.nodeIP}))
			}
		}
		if err == nil {
			l.synced[id] = s
		} else if ctx.Err() == nil {
			l.log.WarnContext(ctx, "cannot update the files of a task: will retry", "task", id, "err", err)
			ok = false
		}
	}
	return ok
}

func hasLiveFiles(t *clusterpb.Task) bool {
	return t.GetSpec().GetServiceAccount().GetAutomount() ||
		slices.ContainsFunc(t.GetFiles(), func(f *clusterpb.ResolvedFile) bool { return f.GetLive() != nil })
}
