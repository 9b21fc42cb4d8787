package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// trimRetryDelay is long, because a failed trim only wastes space.
const trimRetryDelay = 15 * time.Minute

// trimJobs returns a job for each node that may have staging copies that no schedule needs.
func (s *Scheduler) trimJobs(inv *inventory) (jobs []job.Job) {
	unscheduled := make(map[string][]string)
	for set := range state.BackupSets(inv.st) {
		for _, series := range set.GetSeries() {
			n, _ := inv.st.Node(series.GetNodeId())
			needed := slices.ContainsFunc(inv.on(n.GetId(), []string{set.GetName()}), (*source).scheduled)
			if !needed && lifecycle.Connected(n) && volume.On(n, set.GetName()) != nil {
				unscheduled[n.GetId()] = append(unscheduled[n.GetId()], fmt.Sprint(set.GetName(), " ", set.GetVersion()))
			}
		}
	}
	for nodeID, sets := range unscheduled {
		jobs = append(jobs, job.Job{
			Queue: "trim " + nodeID, Version: repository.Digest(sets...), Retry: wait.Exact(trimRetryDelay, trimRetryDelay),
			Run: func(ctx context.Context) error { return s.trim(ctx, nodeID) },
		})
	}
	return jobs
}

// trim removes those copies. Nodes cannot do that on their own, because they do not receive the policies.
func (s *Scheduler) trim(ctx context.Context, nodeID string) error {
	release, err := s.runner.Acquire(ctx, s.cleanups, nodeKey(nodeID))
	if err != nil {
		return err
	}
	defer release()
	inv, request := takeInventory(s.cfg.Store.State()), new(nodepb.TrimBackupStagingRequest)
	for _, m := range inv.scheduled() {
		if m.node.GetId() == nodeID {
			request.Keep = append(request.Keep, m.name)
		}
	}
	n, _ := inv.st.Node(nodeID)
	ctx, stop := s.while(ctx, inv.st, func(st *state.State) error { return checkUp(st, n) })
	defer stop()
	return s.nodes.Call(n, func(node nodepb.RepositoryServiceClient) error {
		if _, err := node.TrimBackupStaging(ctx, request); !errdefs.IsNotImplemented(err) {
			return err
		}
		return nil
	})
}
