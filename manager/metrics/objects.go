package metrics

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/metric"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// collectNodes exports the node count for every node state, so that a state without nodes is 0 instead
// of absent.
func collectNodes(out metric.Out, st *state.State) {
	ready := out.Gauge("muster_node_ready", "Whether a node is connected and healthy.", "node", "node_id")
	count := make(map[string]float64)
	for number := range clusterpb.NodeStatus_State_name {
		count[stateName(clusterpb.NodeStatus_State(number))] = 0
	}
	for n := range st.Nodes() {
		count[stateName(n.GetStatus().GetState())]++
		ready.Set(metric.Bool(lifecycle.Well(n)), n.GetDescription().GetHostname(), n.GetId())
	}
	nodes := out.Gauge("muster_nodes", "Nodes by state.", "state")
	for name, n := range count {
		nodes.Set(n, name)
	}
}

// stateName returns the name of a node state. A node that never connected has no state and is
// "unknown".
func stateName(s clusterpb.NodeStatus_State) string {
	if s == 0 {
		return "unknown"
	}
	return strings.ToLower(strings.TrimPrefix(s.String(), "STATE_"))
}

func collectTasks(out metric.Out, st *state.State) {
	count := make(map[clusterpb.TaskState]float64)
	for t := range st.Tasks() {
		count[t.GetStatus().GetState()]++
	}
	tasks := out.Gauge("muster_tasks", "Tasks by observed state, including task history.", "state")
	for number := range clusterpb.TaskState_name {
		if s := clusterpb.TaskState(number); s >= lifecycle.New && s != lifecycle.Remove {
			tasks.Set(count[s], lifecycle.Name(s))
		}
	}
}

func (e *Exporter) collectServices(out metric.Out, st *state.State) {
	var (
		desired  = out.Gauge("muster_service_desired_tasks", "Tasks that should run.", "service")
		running  = out.Gauge("muster_service_running_tasks", `Running tasks, as "service ls" counts them.`, "service")
		isJob    = out.Gauge("muster_service_is_job", "Whether the service is a job.", "service")
		paused   = out.Gauge("muster_service_rollout_paused", "Whether an update or rollback is paused.", "service")
		failures = out.Counter("muster_service_task_failures_total", "Tasks that failed or were rejected, and restarts in place.", "service")
		killed   = out.Counter("muster_service_oom_failures_total", "Tasks that failed because they ran out of memory.", "service")
	)
	services := slices.Collect(st.Services())
	out.Gauge("muster_services", "Number of services.").Set(float64(len(services)))
	for _, svc := range metric.Limit(out, "service", services) {
		name := svc.GetSpec().GetName()
		want, _ := e.cfg.Tally(st, svc)
		desired.Set(float64(want), name)
		running.Set(countRunning(st, svc), name)
		isJob.Set(metric.Bool(spec.IsJob(svc.GetSpec())), name)
		paused.Set(metric.Bool(rollout.IsPaused(svc.GetUpdate().GetState())), name)
		f := e.progress.failuresOf(svc.GetId())
		failures.Set(f.all, name)
		killed.Set(f.oom, name)
	}
}

func countRunning(st *state.State, svc *clusterpb.Service) (running float64) {
	for t := range st.TasksOf(svc.GetId()) {
		if n, _ := st.Node(t.GetNodeId()); lifecycle.CountsAsRunning(t, n) {
			running++
		}
	}
	return running
}
