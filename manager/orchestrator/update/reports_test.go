package update_test

import (
	"testing"
	"time"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// reports are rollout bugs that users reported against other products, each with the correct
// outcome.
var reports = map[string]struct {
	replicas uint32
	cfg      *clusterpb.UpdateConfig
	then     func(s *scenario)
	want     clusterpb.UpdateStatus_State
	serving  string
	message  string
}{
	"hashicorp/nomad#8439: an old task is replaced with the unpromoted spec": {
		3, canary(1, 0), func(s *scenario) {
			s.image("v2")
			s.minute()
			s.end("v1")
		}, canaryWaits, "3 v1, 1 v2", "1 canary runs",
	},
	"hashicorp/nomad#17842: a drain of a canary's node corrupts the deployment": {
		4, canary(3, 0), func(s *scenario) {
			s.image("v2")
			s.until(s.Now.Add(3*time.Second), func() bool { return false }) // the canaries are still being monitored
			s.drain("a")
		}, canaryWaits, "4 v1, 3 v2", "3 canaries run",
	},
	"hashicorp/nomad#8671: all nodes are replaced during the canary phase": {
		3, canary(1, 0), func(s *scenario) {
			s.image("v2")
			s.minute()
			for _, n := range []string{"a", "b", "c"} {
				s.SetNode(n, clusterpb.NodeStatus_STATE_DOWN)
			}
			s.minute()
			s.AddNode("d")
		}, canaryWaits, "3 v1, 1 v2", "1 canary runs",
	},
	"hashicorp/nomad#5619: a drain after failed canaries brings them back": {
		3, canary(1, 0), func(s *scenario) {
			s.failing("bad")
			s.image("bad")
			s.minute()
			s.drain("a")
			s.drain("b")
		}, rollbackCompleted, "3 v1", "rollback completed, after: ",
	},
	"hashicorp/nomad#19643: removed replicas are not restored after canaries fail": {
		5, canary(1, 0), func(s *scenario) {
			s.failing("bad")
			s.Put("web", func(spec *clusterpb.ServiceSpec) {
				pod.Main(spec.Task).Image = "bad"
				spec.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 2}}
			})
		}, rollbackCompleted, "5 v1", "",
	},
	"hashicorp/nomad#8420: canaries are counted after they were promoted": {
		2, canary(2, 0), func(s *scenario) {
			s.image("v2")
			s.minute()
			s.changeStatus(promote)
		}, completed, "2 v2", "update completed",
	},
	"hashicorp/nomad#10882: a rollback uses canaries": {
		3, canary(1, 0), func(s *scenario) {
			s.image("v2")
			s.minute()
			s.changeStatus(promote)
			s.minute()
			s.rollBack()
		}, rollbackCompleted, "3 v1", "rollback completed",
	},
	"moby/moby#37972: a delay longer than the monitor period hides a failure": {
		3, &clusterpb.UpdateConfig{Delay: seconds(40), Monitor: seconds(5), FailureAction: rollBack}, func(s *scenario) {
			s.image("v2")
			s.until(s.Now.Add(20*time.Second), func() bool { return false })
			s.end("v2")
		}, rollbackCompleted, "3 v1", "rollback completed, after: ",
	},
	"moby/swarmkit#1245: a failed update of one replica is reported as completed": {
		1, nil, func(s *scenario) {
			s.failing("bad")
			s.image("bad")
		}, paused, "", "update paused: task ",
	},
	"moby/moby#37693: a no-op update resumes the previous one and loses the rollback target": {
		2, nil, func(s *scenario) {
			s.failing("bad")
			s.image("bad")
			s.minute()
			s.Put("web", func(*clusterpb.ServiceSpec) {})
			s.minute()
			s.rollBack()
		}, rollbackCompleted, "2 v1", "rollback completed",
	},
	"kubernetes/kubernetes#23022: a rollback of a paused rollout never starts": {
		3, &clusterpb.UpdateConfig{Monitor: seconds(30)}, func(s *scenario) {
			s.image("v2")
			s.until(s.Now.Add(10*time.Second), func() bool { return false })
			s.changeStatus(pause)
			s.rollBack()
			s.minute()
		}, rollbackCompleted, "3 v1", "rollback completed",
	},
	"kubernetes/kubernetes#20130: a paused rollout prevents scaling": {
		3, &clusterpb.UpdateConfig{Monitor: seconds(30)}, func(s *scenario) {
			s.image("v2")
			s.until(s.Now.Add(10*time.Second), func() bool { return false })
			s.changeStatus(pause)
			s.scale(6)
		}, paused, "5 v1, 1 v2", "paused by the user",
	},
	"argoproj/argo-rollouts#1624: a failure long after completion fails the rollout": {
		3, &clusterpb.UpdateConfig{FailureAction: rollBack}, func(s *scenario) {
			s.image("v2")
			s.run()
			s.end("v2")
		}, completed, "3 v2", "update completed",
	},
	"argoproj/argo-rollouts#4973: scaling after an abort brings the canaries back": {
		3, canary(1, 0), func(s *scenario) {
			s.image("v2")
			s.minute()
			s.rollBack()
			s.scale(6)
		}, rollbackCompleted, "6 v1", "rollback completed",
	},
	"argoproj/argo-rollouts#4461: a stuck promotion cannot be rolled back": {
		3, canary(1, 0), func(s *scenario) {
			s.image("v2")
			s.minute()
			s.changeStatus(promote)
			s.failing("v2")
			s.rollBack()
		}, rollbackCompleted, "3 v1", "rollback completed",
	},
}

// TestBugsReportedInOtherProducts replays the reported scenarios.
func TestBugsReportedInOtherProducts(t *testing.T) {
	for name, tt := range reports {
		t.Run(name, func(t *testing.T) {
			s := start(t, tt.replicas, tt.cfg)
			s.check = func() {
				if reason := s.spread() + s.unpromoted(); reason != "" {
					t.Fatal(reason)
				}
				for _, sl := range slot.Group(s.State.TasksOf("web")) {
					if n := len(sl.Wanted()); n > 3 {
						t.Fatalf("slot %d has %d tasks that should run, want at most 3", sl.Number, n)
					}
				}
			}
			tt.then(s)
			for range 5 {
				s.minute()
			}
			s.expect(tt.want, tt.serving, tt.message)
		})
	}
}

func (s *scenario) minute() { s.until(s.Now.Add(time.Minute), func() bool { return false }) }

func (s *scenario) drain(node string) {
	s.EditNode(node, func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
}

// end fails one serving, non-canary task of the given image.
func (s *scenario) end(image string) {
	s.t.Helper()
	for task := range s.State.TasksOf("web") {
		if lifecycle.Serving(task) && !task.GetCanary() && pod.Main(task.GetSpec()).GetImage() == image {
			s.Observe(task, lifecycle.Failed)
			return
		}
	}
	s.t.Fatalf("no task of %s serves", image)
}
