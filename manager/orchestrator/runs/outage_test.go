package runs

import (
	"testing"
	"time"

	"github.com/muster/muster/manager/recovery"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const always = `task {restart {condition: CONDITION_ANY}}`

func TestPodsReturnAfterAGracefulReboot(t *testing.T) {
	for kind, want := range map[string]string{
		barePod + always: "a A", deployment: "a A", statefulSet: "a A", daemonSet: "a b A", barePod + never: "a", kubeJob: "a",
	} {
		w := newPods(t, kind)
		w.pass(0)
		w.Apply(state.ForgetNode(w.State, "b", w.Now))
		w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: &clusterpb.NodeDescription{Stopping: true}}))
		w.SetNode("a", clusterpb.NodeStatus_STATE_UNWELL)
		w.pass(time.Minute)
		w.disconnect()
		w.pass(time.Hour)
		w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: &clusterpb.NodeDescription{}}))
		w.reconnect()
		w.expect(0, want)
	}
}

func TestNewLeaderLetsADownNodeReconnect(t *testing.T) {
	for leaderless, left := range map[time.Duration]time.Duration{100 * time.Second: 200 * time.Second, time.Hour: time.Minute} {
		w := newPods(t, deployment)
		w.disconnect()
		w.Now = w.Now.Add(leaderless)
		w.elected = w.Now
		w.expect(left-time.Second, "A")
		w.expect(time.Second, "a B")
	}
}

func TestTolerationOfNoTimeIsPaced(t *testing.T) {
	w := newPods(t, deployment, stay("gpu", "limit {}"))
	w.Apply(state.ForgetNode(w.State, "b", w.Now))
	w.pass(time.Hour)
	w.taint("gpu")
	w.expect(0, "a A")
	w.expect(time.Second, "a a A")
}

func TestFailuresOutlastTheTaskHistory(t *testing.T) {
	w := newPods(t, kubeJob, twoRetries, "job {rules {max_failures: 11}} task {restart {max_attempts: 11}}")
	for i := range 12 {
		w.expectRun(job.Running, 0)
		w.Observe(w.started[i], lifecycle.Failed)
		w.pass(time.Hour)
	}
	w.expectRun(job.Failed, clusterpb.JobRun_RULE_MAX_FAILURES)
	if _, kept := w.State.Task(w.started[0].GetId()); kept {
		t.Error("the history was not pruned")
	}
}

func TestRestoreRepeatsNoWork(t *testing.T) {
	for kind, ifReplaced := range map[string]string{barePod + always: "a", kubeJob: "a", deployment: "a B", statefulSet: "a B"} {
		for addr, want := range map[string]string{"new:1": "A", "a:1": ifReplaced} {
			w := newPods(t, kind)
			w.Now = w.Now.Add(48 * time.Hour)
			silent := []recovery.Finding{{Node: &clusterpb.FormerNode{Id: "a", Addr: "a:1"}}}
			_, changes, err := recovery.Case{Self: "new", Addr: addr, DataAddr: "192.0.2.9", Found: silent, Now: w.Now}.Changes(w.State)
			if err != nil {
				t.Fatal(err)
			}
			w.Apply(changes...)
			w.expect(time.Hour, want)
		}
	}
}
