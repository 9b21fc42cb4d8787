package runs

import (
	"testing"
	"time"

	"github.com/muster/muster/manager/recovery"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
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
		w.shutDown()
		w.pass(time.Hour)
		w.boot()
		w.expect(0, want)
	}
}

func TestPodsKeepLocalDataThroughAGracefulReboot(t *testing.T) {
	mount := func(m *clusterpb.Mount) func(*clusterpb.ServiceSpec) {
		m.Target = "/d"
		return func(s *clusterpb.ServiceSpec) { s.Task.Containers[0].Mounts = []*clusterpb.Mount{m} }
	}
	var (
		hostDir  = &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: "/srv"}}
		emptyDir = mount(&clusterpb.Mount{Source: &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{Name: "d"}}})
		memory   = mount(&clusterpb.Mount{Source: &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{Name: "d", Memory: true}}})
		hostPath = mount(&clusterpb.Mount{Source: hostDir})
		readOnly = mount(&clusterpb.Mount{Source: hostDir, ReadOnly: true})
	)
	for name, tt := range map[string]struct {
		kind             string
		volume           func(*clusterpb.ServiceSpec)
		off              time.Duration
		oldFormat, drain bool
		want             string
	}{
		"Deployment":          {kind: deployment, volume: emptyDir, off: 299 * time.Second, want: "A"},
		"hostPath":            {kind: deployment, volume: hostPath, want: "A"},
		"StatefulSet":         {kind: statefulSet, volume: emptyDir, want: "A"},
		"DaemonSet":           {kind: daemonSet, volume: emptyDir, off: time.Hour, want: "A B"},
		"bare Pod":            {kind: barePod + always, volume: emptyDir, off: time.Hour, want: "A"},
		"bare Pod, OnFailure": {kind: barePod + "task {restart {condition: CONDITION_ON_FAILURE}}", volume: memory, want: "A"},
		"Job, OnFailure":      {kind: "replicated_job {completions: 1} job {rules {}} task {restart {in_place: true}}", volume: emptyDir, want: "A"},
		"Job, Never":          {kind: kubeJob, volume: emptyDir, want: "a"},
		"host stays off":      {kind: deployment, volume: emptyDir, off: 300 * time.Second, want: "a B"},
		"memory":              {kind: deployment, volume: memory, want: "a B"},
		"read-only hostPath":  {kind: deployment, volume: readOnly, want: "a B"},
		"no toleration":       {kind: deployment + stay(unreachable, "limit {}"), volume: emptyDir, want: "a B"},
		"drained":             {kind: deployment, volume: emptyDir, drain: true, want: "a B"},
		"not finalized":       {kind: deployment, volume: emptyDir, oldFormat: true, want: "a B"},
	} {
		t.Run(name, func(t *testing.T) {
			stateFormat := format.Newest
			if tt.oldFormat {
				stateFormat = format.Third
			}
			w := newPodsWith(t, stateFormat, tt.volume, tt.kind)
			w.pass(time.Hour)
			if tt.drain {
				w.EditNode("a", func(s *clusterpb.NodeSpec) { s.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
			}
			w.shutDown()
			w.pass(tt.off)
			w.boot()
			w.expect(time.Hour, tt.want)
		})
	}
}

func (w *pods) shutDown() {
	w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: &clusterpb.NodeDescription{Stopping: true}}))
	w.SetNode("a", clusterpb.NodeStatus_STATE_UNWELL)
	w.pass(time.Minute)
	w.disconnect()
}

func (w *pods) boot() {
	w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: &clusterpb.NodeDescription{}}))
	w.reconnect()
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
