package update_test

import (
	"strings"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

const auto = clusterpb.UpdateConfig_PROMOTE_AUTO

// TestScalingDuringCanaryPhase checks that at any scale, an unpromoted spec runs only as canaries and
// its rollout does not complete. The rollout's message stays up to date.
func TestScalingDuringCanaryPhase(t *testing.T) {
	const empty = "it has no replicas: canaries start once it is scaled up"
	rest := func(s *scenario) { s.until(s.Now.Add(time.Minute), func() bool { return false }) }
	tests := map[string]struct {
		replicas uint32
		promote  clusterpb.UpdateConfig_Promote
		then     func(s *scenario)
		want     clusterpb.UpdateStatus_State
		serving  string
		message  string
	}{
		"scale to zero":               {4, 0, func(s *scenario) { s.scale(0) }, canaryWaits, "", empty},
		"zero replicas, auto-promote": {0, auto, func(*scenario) {}, canaryWaits, "", empty},
		"scale to zero and back": {4, 0, func(s *scenario) {
			s.scale(0)
			rest(s)
			s.scale(5)
		}, canaryWaits, "5 v1, 2 v2", "2 canaries run and wait"},
		"scale below the canary count": {4, 0, func(s *scenario) { s.scale(1) }, canaryWaits, "1 v1, 1 v2", "1 canary runs and waits"},
		"scale below the canary count and back": {4, 0, func(s *scenario) {
			s.scale(1)
			rest(s)
			s.scale(6)
		}, canaryWaits, "6 v1, 2 v2", "2 canaries run and wait"},
		"scale up":                  {4, 0, func(s *scenario) { s.scale(9) }, canaryWaits, "9 v1, 2 v2", "2 canaries run and wait"},
		"updated at zero replicas":  {0, 0, func(s *scenario) { s.scale(3) }, canaryWaits, "3 v1, 2 v2", "2 canaries run and wait"},
		"updated and scaled":        {0, auto, func(s *scenario) { s.scale(3) }, completed, "3 v2", "update completed"},
		"promoted at zero replicas": {0, 0, func(s *scenario) { s.changeStatus(promote) }, completed, "", "update completed"},
		"promoted, then scaled": {0, 0, func(s *scenario) {
			s.changeStatus(promote)
			rest(s)
			s.scale(3)
		}, completed, "3 v2", "update completed"},
		"rolled back at zero replicas": {4, 0, func(s *scenario) {
			s.scale(0)
			rest(s)
			s.rollBack()
			rest(s)
			s.scale(3)
		}, rollbackCompleted, "3 v1", "rollback completed"},
		"reverted manually at zero replicas": {0, 0, func(s *scenario) { s.image("v1") }, completed, "", "update completed"},
		"paused at zero replicas": {0, 0, func(s *scenario) {
			s.changeStatus(pause)
			rest(s)
			s.scale(3)
		}, paused, "3 v1", "paused by the user"},
		"resumed at zero replicas": {0, 0, func(s *scenario) {
			s.changeStatus(pause)
			rest(s)
			s.changeStatus(s.resume)
		}, canaryWaits, "", empty},
		"resumed": {4, 0, func(s *scenario) {
			s.changeStatus(pause)
			rest(s)
			s.changeStatus(s.resume)
		}, canaryWaits, "4 v1, 2 v2", "2 canaries run and wait"},
		"canaries disabled": {4, 0, func(s *scenario) {
			s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Update = &clusterpb.UpdateConfig{Monitor: seconds(600)} })
		}, updating, "1 v1, 3 v2", "canaries promoted"},
		"canaries disabled at zero replicas": {0, 0, func(s *scenario) {
			s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Update = nil })
		}, completed, "", "update completed"},
		"more canaries": {4, 0, func(s *scenario) {
			s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Update.Canary = 3 })
		}, canaryWaits, "4 v1, 3 v2", "3 canaries run and wait"},
		"another change": {4, 0, func(s *scenario) {
			s.Put("web", func(spec *clusterpb.ServiceSpec) { pod.Main(spec.Task).Env = []string{"A=1"} })
		}, canaryWaits, "4 v1, 2 v2", "2 canaries run and wait"},
		"a restart": {4, 0, func(s *scenario) { s.Restart("web") }, canaryWaits, "4 v1, 2 v2", "2 canaries run and wait"},
		"labels": {4, 0, func(s *scenario) {
			s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Labels = map[string]string{"a": "b"} })
		}, canaryWaits, "4 v1, 2 v2", "2 canaries run and wait"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := start(t, tt.replicas, canary(2, tt.promote))
			s.check = func() {
				if reason := s.spread() + s.unpromoted(); reason != "" {
					t.Fatal(reason)
				}
			}
			s.image("v2")
			rest(s)
			tt.then(s)
			rest(s)
			s.expect(tt.want, tt.serving, tt.message)
			if tt.want != canaryWaits && strings.Contains(s.status().GetMessage(), "wait") {
				t.Errorf("message %q of a rollout that is %s", s.status().GetMessage(), tt.want)
			}
		})
	}
}

// TestUpdateWithZeroReplicas updates a service that has no replicas and uses no canaries. Its first tasks must get the
// new spec, whether the same update or a later request scales the service up.
func TestUpdateWithZeroReplicas(t *testing.T) {
	for name, change := range map[string]func(s *scenario){
		"scaled later": func(s *scenario) {
			s.image("v2")
			s.run()
			s.scale(3)
		},
		"scaled by the same update": func(s *scenario) {
			s.Put("web", func(spec *clusterpb.ServiceSpec) {
				pod.Main(spec.Task).Image = "v2"
				spec.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 3}}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, 0, &clusterpb.UpdateConfig{})
			change(s)
			s.run()
			s.expect(completed, "3 v2", "update completed")
			for task := range s.State.TasksOf("web") {
				if got := pod.Main(task.GetSpec()).GetImage(); got != "v2" {
					t.Errorf("task %s has image %s", task.GetId(), got)
				}
			}
		})
	}
}

// rollBack performs a rollback without a target version, as the control API does.
func (s *scenario) rollBack() {
	s.t.Helper()
	svc := s.Service("web")
	back, err := rollout.Earlier(svc, 0)
	if err != nil {
		s.t.Fatalf("roll back: %v", err)
	}
	s.Apply(state.PutService(&raftpb.PutService{
		Id: svc.GetId(), Version: svc.GetVersion(), Spec: back.GetSpec(), Images: back.GetImages(), Rollback: true,
	}))
}

// pause pauses a rollout as a user would.
func pause(u *clusterpb.UpdateStatus) {
	u.PausedFrom, u.State, u.Message = u.GetState(), paused, "paused by the user"
}
