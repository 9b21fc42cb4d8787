package dispatcher_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/dispatcher/agent"
	"github.com/muster/muster/dispatcher/dispatchertest"
	"github.com/muster/muster/internal/dispatch/clustersize"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// joinTwoGroups joins enough nodes for a broadcast to pause once. It returns them in the order of the broadcast.
func (c *cluster) joinTwoGroups() (workers []*dispatchertest.Worker) {
	for i := range 2 * clustersize.UpdateBurst {
		w := dispatchertest.NewWorker(fmt.Sprintf("n%03d", i))
		c.propose(addNode(w.NodeID))
		workers = append(workers, w)
	}
	for _, w := range workers {
		c.runInBackground(func(ctx context.Context) error {
			return agent.Run(ctx, agent.Config{
				Managers: func() []string { return []string{"m1"} }, Dial: c.network.Dialer(w.NodeID), Handler: w, Log: slog.New(slog.DiscardHandler),
			})
		})
	}
	time.Sleep(3 * time.Second)
	return workers
}

// expectBroadcast checks that the current state is still on its way to the nodes, and arrives within one round.
func (c *cluster) expectBroadcast(workers []*dispatchertest.Worker) {
	c.t.Helper()
	index := c.store.State().Index
	if mark, _ := c.servers["m1"].LowWaterMark(); mark >= index {
		c.t.Errorf("the low-water mark is %d before all nodes have index %d", mark, index)
	}
	time.Sleep(clustersize.UpdateWindow(len(workers)))
	for _, w := range workers {
		if got := w.View().Index; got != index {
			c.t.Errorf("%s has index %d after a round, want %d", w.NodeID, got, index)
		}
	}
	c.until("the low-water mark", func() bool {
		mark, _ := c.servers["m1"].LowWaterMark()
		return mark == index
	})
}

func TestNewTaskDoesNotWaitForTheBroadcast(t *testing.T) {
	run(t, func(c *cluster) {
		workers := c.joinTwoGroups()
		last := workers[len(workers)-1]
		c.addRunningTask("a", workers[0].NodeID)
		c.addRunningTask("b", last.NodeID)
		if last.View().Tasks["b"] == nil {
			c.t.Error("the task waits for the broadcast of an earlier change")
		}
		c.expectBroadcast(workers)
	})
}

func TestLargeChangeIsPaced(t *testing.T) {
	run(t, func(c *cluster) {
		workers := c.joinTwoGroups()
		last := workers[len(workers)-1]
		var changes []*raftpb.Change
		for i := range 100 {
			task := &clusterpb.Task{Id: fmt.Sprint("t", i), ServiceId: "web", Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{}}
			changes = append(changes, state.CreateTask(task), state.AssignTask(task.GetId(), last.NodeID, storetest.Attached(fmt.Sprint("10.0.0.", i+1))))
		}
		c.propose(changes...)
		synctest.Wait()
		last.Say(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Heartbeat{Heartbeat: &dispatchpb.Heartbeat{}}})
		time.Sleep(10 * time.Millisecond)
		if len(last.View().Tasks) > 0 {
			c.t.Error("the node was updated ahead of the broadcast")
		}
		c.expectBroadcast(workers)
	})
}
