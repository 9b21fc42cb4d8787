package imagewatch

import (
	"context"
	"fmt"
	"time"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// runPoll is the time between two looks at the tasks of a job that an image update waits for. Tasks are no input of the
// plan, because they change all the time.
const runPoll = 5 * time.Second

// aftermath returns the jobs that follow a service's last change: the rollback of the services that moved with it, and
// the holds and the pruning of its snapshots.
func (w *Watcher) aftermath(st *state.State, svc *clusterpb.Service) (jobs []job.Job) {
	if changes := release.FollowFailure(st, svc); len(changes) > 0 {
		jobs = append(jobs, job.Job{
			Queue: "rollback of " + release.StackOf(st, svc),
			Run:   func(ctx context.Context) error { return w.propose(ctx, changes...) },
		})
	}
	if len(svc.GetHeldSnapshots()) > 0 {
		jobs = append(jobs, job.Job{
			Queue: "holds of " + svc.GetId(), Version: fmt.Sprint(svc.GetSpecVersion(), svc.GetHeldSnapshots()),
			Retry: wait.Exact(10*time.Second, 10*time.Minute),
			Run:   func(ctx context.Context) error { return w.storeHolds(ctx, svc) },
		})
	}
	if all := release.Snapshots(svc); len(all) > 0 && !release.IsBusy(svc) {
		jobs = append(jobs, job.Job{
			Queue: "snapshots of " + svc.GetId(), Version: fmt.Sprint(svc.GetSpecVersion(), all[len(all)-1].Name),
			Retry: wait.Exact(time.Minute, time.Hour),
			Run:   func(ctx context.Context) error { return w.prune(ctx, svc.GetId()) },
		})
	}
	return jobs
}
