package view

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestTerminatedBarePod(t *testing.T) {
	for cause, want := range map[string]struct {
		reason  string
		deleted int
	}{
		kubepod.DeadlineExceeded:    {"DeadlineExceeded", 0},
		"its node is being drained": {"Evicted", 0},
		kubepod.NodeDown:            {"Evicted", 1},
	} {
		w := stage(t, kinds.Pods, scene{tasks: tasks{stopping + `status {state: TASK_STATE_SHUTDOWN} desired_reason: "` + cause + `"`}})
		kubetest.Match(t, cause, get[*corev1.Pod](w, "web").Status, "phase: Failed, reason: "+want.reason)
		kubetest.Equal(t, cause, len(w.state.EvictedPods()), want.deleted)
	}
}

func TestJobFailsAfterItsPodsHaveStopped(t *testing.T) {
	const failed = "job {runs {state: STATE_FAILED ended_by: RULE_MAX_FAILURES}}"
	for status, conditions := range map[string]int{running: 1, "status {state: TASK_STATE_SHUTDOWN}": 2} {
		got := get[*batchv1.Job](stage(t, kinds.Jobs, scene{service: failed, tasks: tasks{stopping + status}}), "web").Status
		kubetest.Equal(t, "conditions", len(got.Conditions), conditions)
		kubetest.Equal(t, "failed", got.Failed, 1)
	}
}

func TestComputedTaintsAreNotStored(t *testing.T) {
	n := testNode(1, clusterpb.NodeStatus_STATE_DOWN)
	n.Spec = &clusterpb.NodeSpec{Availability: clusterpb.NodeSpec_AVAILABILITY_PAUSE, Taints: []string{"gpu:no-schedule"}}
	shown := renderNode(n, "node1")
	kubetest.Equal(t, "taints", len(shown.Spec.Taints), 4)
	n.Status.State = clusterpb.NodeStatus_STATE_READY
	shown.Spec.Unschedulable = false
	spec, errs := NodeSpec(n, shown)
	kubetest.Must(t, errs.ToAggregate())
	kubetest.EqualProto(t, "spec", spec, `availability: AVAILABILITY_ACTIVE taints: "gpu:no-schedule"`)
}
