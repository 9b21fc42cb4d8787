package runs

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/enforce"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/reaper"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/update"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// Parts of a service spec, in text format.
const (
	waits       = `update {failure_action: FAILURE_ACTION_WAIT} `
	barePod     = waits + `labels {key: "muster.kube.owner" value: "pods/web"}`
	deployment  = `update {failure_action: FAILURE_ACTION_WAIT order: ORDER_START_FIRST}`
	daemonSet   = waits + `global {}`
	statefulSet = waits + `slot_order: SLOT_ORDER_SEQUENTIAL task {labels {key: "statefulset.kubernetes.io/pod-name" value: "web"}}`
	kubeJob     = `replicated_job {completions: 1} job {rules {}} ` + never
	never       = `task {restart {condition: CONDITION_NONE}}`
	twoRetries  = `job {rules {max_failures: 2}} task {restart {condition: CONDITION_ON_FAILURE max_attempts: 2 delay {seconds: 10}}}`
	threeSlots  = `replicated_job {completions: 3}`
	unreachable = "node.kubernetes.io/unreachable"
)

func stay(key, limit string) string {
	return `task {placement {tolerations: "` + key + `" stays {toleration: "` + key + `" ` + limit + `}}}`
}

// pods runs all orchestrators for one Kubernetes workload. Its first pods are on node a, and node b is free.
type pods struct {
	*controltest.World

	t *testing.T
	// started lists the tasks that have run.
	started []*clusterpb.Task
	elected time.Time
	// customize edits the parts of the spec that cannot be merged from text.
	customize func(*clusterpb.ServiceSpec)
}

func newPods(t *testing.T, parts ...string) *pods {
	t.Helper()
	return newPodsAt(t, format.Newest, parts...)
}

func newPodsAt(t *testing.T, stateFormat uint32, parts ...string) *pods {
	t.Helper()
	return newPodsWith(t, stateFormat, func(*clusterpb.ServiceSpec) {}, parts...)
}

func newPodsWith(t *testing.T, stateFormat uint32, customize func(*clusterpb.ServiceSpec), parts ...string) *pods {
	t.Helper()
	w := &pods{World: controltest.New(t), t: t, customize: customize}
	w.Apply(state.CreateCluster(&raftpb.CreateCluster{
		Id: "c", Format: stateFormat, Spec: &clusterpb.ClusterSpec{}, RootCa: []byte("ca"), RootCaKey: []byte("key"), WorkerSecret: "w", ManagerSecret: "m",
	}))
	w.AddNode("a", func(n *clusterpb.Node) { n.Spec.Labels = map[string]string{"disk": "ssd"} })
	w.edit(parts...)
	w.AddNode("b")
	return w
}

func (w *pods) edit(parts ...string) {
	w.t.Helper()
	w.Put("web", func(s *clusterpb.ServiceSpec) {
		s.Task.Containers[0].Expand = true
		for _, text := range parts {
			var part clusterpb.ServiceSpec
			if err := prototext.Unmarshal([]byte(text), &part); err != nil {
				w.t.Fatal(err)
			}
			proto.Merge(s, &part)
		}
		w.customize(s)
	})
	w.pass(0)
}

// pass advances the clock. The controllers run only after a change, and at the times that they have requested.
func (w *pods) pass(d time.Duration) {
	w.t.Helper()
	for end := w.Now.Add(d); ; {
		before := w.Changes
		w.Settle(fill.ControllerSince(w.ID, w.elected), update.Controller(w.ID, time.Time{}), enforce.Controller(w.ID), Controller(),
			restart.Controller(), scheduler.Controller(), reaper.Controller())
		for t := range w.State.Tasks() {
			if next := controltest.Next(t, w.State.Node); next != t.GetStatus().GetState() {
				w.Observe(t, next)
				if next == lifecycle.Running {
					w.started = append(w.started, t)
				}
			}
		}
		switch due, ok := w.Due(); {
		case w.Changes != before:
		case ok && !due.After(end):
			w.Now = due
		default:
			w.Now = end
			return
		}
	}
}

// expect advances the clock and compares the nodes of all tasks that have run. Tasks that should still run are in
// upper case.
func (w *pods) expect(after time.Duration, want string) {
	w.t.Helper()
	w.pass(after)
	var got []string
	for _, t := range w.started {
		node := t.GetNodeId()
		if now, ok := w.State.Task(t.GetId()); ok && lifecycle.Wanted(now) {
			node = strings.ToUpper(node)
		}
		got = append(got, node)
	}
	if !slices.Equal(got, strings.Fields(want)) {
		w.t.Fatalf("after another %s, pods have run on %q, want %q", after, got, want)
	}
}

func (w *pods) expectRun(want clusterpb.JobRun_State, rule clusterpb.JobRun_Rule) {
	w.t.Helper()
	if run := job.Current(w.Service("web").GetJob()); run.GetState() != want || run.GetEndedBy() != rule {
		w.t.Fatalf("the run is %v, want %s by %s", run, want, rule)
	}
}

func (w *pods) expectRolledOut() {
	w.t.Helper()
	if u := w.Service("web").GetUpdate(); !rollout.IsOver(u.GetState()) {
		w.t.Fatalf("the rollout is %v", u)
	}
}

func (w *pods) disconnect() { w.SetNode("a", clusterpb.NodeStatus_STATE_DOWN) }
func (w *pods) reconnect()  { w.SetNode("a", clusterpb.NodeStatus_STATE_READY) }
func (w *pods) removeNode() { w.Apply(state.ForgetNode(w.State, "a", w.Now)) }

func (w *pods) taint(key string) {
	w.EditNode("a", func(s *clusterpb.NodeSpec) { s.Taints = []string{key + ":no-execute"} })
}

func (w *pods) cordon() {
	w.EditNode("a", func(s *clusterpb.NodeSpec) { s.Availability = clusterpb.NodeSpec_AVAILABILITY_PAUSE })
}

func (w *pods) deletePod() {
	w.Apply(state.SetDesired(w.started[0].GetId(), lifecycle.Shutdown, lifecycle.StoppedByUser))
}

func (w *pods) setImage() {
	w.Put("web", func(s *clusterpb.ServiceSpec) { s.Task.Containers[0].Image = "v2" })
}

func TestDisruptedWorkRunsOnce(t *testing.T) {
	describe := func(d *clusterpb.NodeDescription) func(*pods) {
		return func(w *pods) { w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: d})) }
	}
	for name, disrupt := range map[string]func(*pods){
		"down": (*pods).disconnect, "removed": (*pods).removeNode, "deleted": (*pods).deletePod,
		"drained": func(w *pods) {
			w.EditNode("a", func(s *clusterpb.NodeSpec) { s.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
		},
		"shut down": describe(&clusterpb.NodeDescription{Stopping: true}),
		"shrunk":    describe(&clusterpb.NodeDescription{Resources: &clusterpb.Resources{NanoCpus: 1}}),
		"tainted":   func(w *pods) { w.taint("gpu") },
		"preempted": func(w *pods) { w.Apply(state.PreemptTask(w.started[0].GetId(), "other", "preempted")) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, kind := range []string{barePod, kubeJob} {
				w := newPods(t, kind, `task {reservations {nano_cpus: 1000}}`)
				disrupt(w)
				w.expect(48*time.Hour, "a")
				w.setImage()
				w.expect(time.Hour, "a")
				if kind == kubeJob {
					w.expectRun(job.Failed, clusterpb.JobRun_RULE_MAX_FAILURES)
				}
			}
		})
	}
}

func TestEditsDoNotRepeatFinishedWork(t *testing.T) {
	for _, kind := range []string{barePod, kubeJob} {
		w := newPods(t, kind, never)
		w.Observe(w.started[0], lifecycle.Complete)
		w.edit(stay("gpu", ""))
		w.setImage()
		w.expect(time.Hour, "a")
		w.expectRolledOut()
	}
}

func TestBarePodKeepsItsNode(t *testing.T) {
	w := newPods(t, barePod, `task {placement {node_selectors {requirements {key: "node.labels.disk" operator: OPERATOR_EXISTS}}}}`)
	w.EditNode("a", func(s *clusterpb.NodeSpec) { s.Labels = nil })
	w.EditNode("b", func(s *clusterpb.NodeSpec) { s.Labels = map[string]string{"disk": "ssd"} })
	w.cordon()
	w.edit(stay("gpu", ""))
	w.expect(time.Hour, "A")
	w.Restart("web")
	w.expect(time.Hour, "a A")
	w.Observe(w.started[1], lifecycle.Failed) // an older node does not restart in place
	w.expect(time.Hour, "a a A")
}

func TestPodsWaitForTheirNode(t *testing.T) {
	for _, kind := range []string{barePod, kubeJob, deployment, statefulSet} {
		w := newPods(t, kind)
		w.disconnect()
		w.expect(299*time.Second, "A")
		w.reconnect()
		w.expect(time.Hour, "A")

		w = newPods(t, kind, stay("*", ""))
		w.disconnect()
		w.expect(48*time.Hour, "A")
	}
}

func TestTimeLimitsOfPods(t *testing.T) {
	for name, tt := range map[string]struct {
		spec  string
		event func(*pods)
		limit time.Duration
	}{
		"default":     {"", (*pods).disconnect, 300 * time.Second},
		"unreachable": {stay(unreachable, "limit {seconds: 7}"), (*pods).disconnect, 7 * time.Second},
		"taint":       {stay("gpu", "limit {seconds: 60}"), func(w *pods) { w.taint("gpu") }, time.Minute},
		"deadline":    {"task {active_deadline {seconds: 3660}}", func(*pods) {}, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPods(t, deployment, tt.spec)
			w.pass(time.Hour)
			tt.event(w)
			w.expect(tt.limit-time.Second, "A")
			w.cordon() // does not restart the period
			w.expect(time.Second, "a B")
		})
	}
}

func TestExpiredPodStaysUntilItsReplacementServes(t *testing.T) {
	for want, then := range map[string]func(*pods){
		"A": (*pods).reconnect,
		"a B": func(w *pods) {
			w.EditNode("b", func(s *clusterpb.NodeSpec) { s.Availability = clusterpb.NodeSpec_AVAILABILITY_ACTIVE })
		},
	} {
		w := newPods(t, deployment, stay(unreachable, "limit {}"))
		w.EditNode("b", func(s *clusterpb.NodeSpec) { s.Availability = clusterpb.NodeSpec_AVAILABILITY_PAUSE })
		w.pass(time.Hour)
		w.disconnect()
		w.expect(time.Hour, "A")
		then(w)
		w.expect(time.Minute, want)
	}
}

func TestServingPodOutlivesPodOnFlappingNode(t *testing.T) {
	w := newPods(t, deployment, stay(unreachable, "limit {seconds: 300}"))
	w.pass(time.Hour)
	w.disconnect()
	w.Now = w.Now.Add(300 * time.Second)
	w.Settle(fill.Controller(w.ID), scheduler.Controller(), restart.Controller())
	w.Now = w.Now.Add(time.Second)
	w.reconnect()
	w.expect(time.Second, "A B")
	w.disconnect()
	w.expect(time.Second, "a B")
}

func TestStatefulPodIsNeverDuplicated(t *testing.T) {
	for _, release := range []func(*pods){(*pods).reconnect, (*pods).removeNode, func(w *pods) { w.taint("node.kubernetes.io/out-of-service") }} {
		w := newPods(t, statefulSet)
		w.cordon()
		w.disconnect()
		w.expect(48*time.Hour, "a")
		w.setImage()
		w.expect(time.Hour, "a")
		w.Put("web", func(s *clusterpb.ServiceSpec) { s.GetReplicated().Replicas = 0 })
		w.pass(time.Hour)
		w.edit("replicated {replicas: 1}")
		w.expect(time.Hour, "a")
		release(w)
		w.expect(time.Minute, "a B")
	}
}

func TestUnreachablePodsDelayNoChange(t *testing.T) {
	w := newPods(t, deployment, stay("*", ""))
	w.edit("replicated {replicas: 2}")
	w.disconnect()
	w.edit("replicated {replicas: 1}")
	w.expect(0, "a B")

	w = newPods(t, deployment, stay("*", ""))
	w.disconnect()
	w.setImage()
	w.expect(0, "a B")
	w.SetNode("b", clusterpb.NodeStatus_STATE_DOWN) // during the monitor period
	w.AddNode("c")
	w.expect(time.Minute, "a b C")
	w.expectRolledOut()
}

func TestStuckRolloutKeepsUnreachablePod(t *testing.T) {
	w := newPods(t, deployment)
	w.disconnect()
	w.edit(`task {placement {constraints: "node.labels.disk==none"}}`)
	w.reconnect()
	w.expect(time.Hour, "A")
}

func TestDaemonSetToleratesCordonAndOutage(t *testing.T) {
	w := newPods(t, daemonSet)
	w.cordon()
	w.expect(0, "A B")
	w.deletePod()
	w.expect(time.Minute, "a B A")
	w.disconnect()
	w.expect(48*time.Hour, "a B A")
}

func TestBackoffLimitCoversTheJob(t *testing.T) {
	w := newPods(t, kubeJob, twoRetries, "replicated_job {completions: 9 max_concurrent: 2}")
	w.cordon()
	w.deletePod()
	w.expect(9*time.Second, "a A")
	w.expect(time.Second, "a A B")
	w.Observe(w.started[1], lifecycle.Failed)
	w.expect(time.Minute, "a a B B")
	w.Observe(w.started[2], lifecycle.Failed)
	w.expect(time.Hour, "a a b b")
	w.expectRun(job.Failed, clusterpb.JobRun_RULE_MAX_FAILURES)
}

func TestRestartsInPlaceCountForTheJob(t *testing.T) {
	w := newPods(t, kubeJob, twoRetries, threeSlots, "task {restart {in_place: true}}")
	for i, want := range []string{"A A A", "A A A", "a a a"} {
		w.Apply(state.ObserveTask(w.started[i].GetId(), &clusterpb.TaskStatus{State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{Restarts: 1}}}))
		w.expect(time.Hour, want)
	}
}

func TestSuspensionIsNotAFailure(t *testing.T) {
	w := newPods(t, kubeJob)
	w.cordon()
	for _, paused := range []bool{true, false} {
		pause := &raftpb.PauseService{Id: "web", Version: w.Service("web").GetVersion(), Paused: paused}
		w.Apply(&raftpb.Change{Kind: &raftpb.Change_PauseService{PauseService: pause}})
		w.pass(time.Second)
	}
	w.expect(0, "a B")
}

func TestJobRules(t *testing.T) {
	fail := func(w *pods) { w.Observe(w.started[0], lifecycle.Failed) }
	complete := func(w *pods) { w.Observe(w.started[0], lifecycle.Complete) }
	const ignoreDisruption = "on_failure {action: ACTION_IGNORE disruption: true}"
	for _, tt := range []struct {
		rules string
		event func(*pods)
		pods  string
		state clusterpb.JobRun_State
		rule  clusterpb.JobRun_Rule
	}{
		{"max_failures: 9", fail, "a A A", job.Running, 0}, // the limit per index is 0
		{"max_failures: 9 max_failed_slots: 1", fail, "a A A", job.Running, 0},
		{"max_failures: 9 max_failed_slots: 0", fail, "a a a", job.Failed, clusterpb.JobRun_RULE_MAX_FAILED_SLOTS},
		{"max_failures: 9 on_failure {action: ACTION_FAIL_RUN exit_codes: 1}", fail, "a a a", job.Failed, clusterpb.JobRun_RULE_ON_FAILURE},
		{"max_failures: 9 on_failure {action: ACTION_FAIL_RUN exit_codes: 1 container: 1}", fail, "a A A", job.Running, 0},
		{"on_failure {action: ACTION_IGNORE exit_codes: 2 other_codes: true}", fail, "a A A B", job.Running, 0},
		{ignoreDisruption, (*pods).disconnect, "a a a B B B", job.Running, 0},
		{ignoreDisruption, (*pods).deletePod, "a a a", job.Failed, clusterpb.JobRun_RULE_MAX_FAILURES},
		{"success {count: 1}", complete, "a a a", job.Completed, clusterpb.JobRun_RULE_SUCCESS},
		{"success {count: 1 slots {first: 2 last: 3}}", complete, "a A A", job.Running, 0},
	} {
		t.Run(tt.rules, func(t *testing.T) {
			w := newPods(t, kubeJob, threeSlots, "job {rules {"+tt.rules+"}}")
			tt.event(w)
			w.expect(time.Hour, tt.pods)
			w.expectRun(tt.state, tt.rule)
		})
	}
}

func TestBarePodKeepsItsTaskForANewImage(t *testing.T) {
	for stateFormat, want := range map[uint32]string{format.Third: "a A", format.Fourth: "A"} {
		w := newPodsAt(t, stateFormat, barePod)
		w.setImage()
		w.expect(time.Hour, want)
		w.expectRolledOut()
		task, _ := w.State.Task(w.started[0].GetId())
		if updated := task.GetSpec().GetContainers()[0].GetImage() == "v2"; updated != (stateFormat == format.Fourth) {
			t.Errorf("at format %d, the first task is %v", stateFormat, task)
		}
	}
}
