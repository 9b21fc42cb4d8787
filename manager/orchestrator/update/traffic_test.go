package update_test

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// failTraffic stores the verdict that the traffic check gives a version that responds with 500.
func (s *scenario) failTraffic() {
	s.changeStatus(func(u *clusterpb.UpdateStatus) {
		u.Traffic = &clusterpb.TrafficVerdict{Result: clusterpb.TrafficVerdict_RESULT_FAILED, Requests: 6, Errors: 6, PreviousRequests: 12}
	})
}

func TestFailedTrafficTriggersTheFailureAction(t *testing.T) {
	const cause = "the new version failed 6 of 6 requests, the previous one 0 of 12"
	for cfg, want := range map[string]struct {
		state            clusterpb.UpdateStatus_State
		serving, message string
	}{
		"":                         {paused, "2 v1, 1 v2", cause},
		"order: ORDER_START_FIRST": {paused, "3 v1, 1 v2", cause},
		"canary: 1":                {rollbackCompleted, "3 v1", cause},
		"max_failure_ratio: 0.5":   {paused, "1 v1, 2 v2", cause},
		"failure_action: FAILURE_ACTION_ROLLBACK":                      {rollbackCompleted, "3 v1", cause},
		"failure_action: FAILURE_ACTION_CONTINUE":                      {completed, "3 v2", "3 of 3 slots failed"},
		"failure_action: FAILURE_ACTION_WAIT order: ORDER_START_FIRST": {paused, "3 v1, 1 v2", cause},
	} {
		t.Run(cfg, func(t *testing.T) {
			s := start(t, 3, withText(t, &clusterpb.UpdateConfig{}, cfg)).withNewestFormat()
			s.image("v2")
			s.pace(2, listens)
			s.failTraffic()
			s.pace(60, listens)
			s.run()
			s.expect(want.state, want.serving, want.message)
			if s.status().GetTraffic().GetErrors() != 6 {
				t.Errorf("the verdict was lost: %v", s.status())
			}
		})
	}
}

func TestFirstErrorsHoldTheUpdateForAVerdict(t *testing.T) {
	for _, cfg := range []string{"failure_action: FAILURE_ACTION_WAIT order: ORDER_START_FIRST", "canary: 1 promote: PROMOTE_AUTO"} {
		s := start(t, 2, withText(t, &clusterpb.UpdateConfig{}, cfg))
		s.image("v2")
		s.pace(2, listens)
		s.changeStatus(func(u *clusterpb.UpdateStatus) {
			u.Traffic = &clusterpb.TrafficVerdict{Result: clusterpb.TrafficVerdict_RESULT_NOT_JUDGED, Requests: 1, Errors: 1, PreviousRequests: 2}
		})
		s.pace(25, listens)
		s.expect(updating, "2 v1, 1 v2", "")
		s.pace(30, listens) // no further request arrives
		s.expect(completed, "2 v2", "")
	}
}

func TestBusyServiceKeepsItsOldTasksForTheFirstResponses(t *testing.T) {
	cfg := waitConfig(clusterpb.UpdateConfig_ORDER_START_FIRST, 1)
	cfg.Monitor = seconds(0)
	s := start(t, 2, cfg)
	s.image("v2")
	s.pace(0, listens)
	s.changeStatus(func(u *clusterpb.UpdateStatus) {
		u.Traffic = &clusterpb.TrafficVerdict{Result: clusterpb.TrafficVerdict_RESULT_NOT_JUDGED, PreviousRequests: 100}
	})
	s.pace(3, listens)
	s.expect(updating, "2 v1, 1 v2", "")
	s.pace(5, listens) // no further request arrives
	s.expect(completed, "2 v2", "")
}

func TestBakeExtendsTheWatch(t *testing.T) {
	const rolled, bake = 3 + 5 + 5, 600
	for name, tt := range map[string]struct {
		late    func(*scenario)
		state   clusterpb.UpdateStatus_State
		serving string
	}{
		"no fault": {func(*scenario) {}, completed, "3 v2"},
		"drain": {func(s *scenario) {
			s.EditNode("a", func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
		}, completed, "3 v2"},
		"crash":  {func(s *scenario) { s.crash(2) }, rollbackCompleted, "3 v1"},
		"errors": {(*scenario).failTraffic, rollbackCompleted, "3 v1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, 3, &clusterpb.UpdateConfig{FailureAction: rollBack, Bake: seconds(bake)})
			s.image("v2")
			end := s.Now.Add((rolled + bake) * time.Second)
			s.pace(rolled+bake-1, listens)
			s.expect(updating, "3 v2", "")
			if got := s.status().GetBakeEndsAt().AsTime(); !got.Equal(end) {
				t.Errorf("the bake time ends at %s, want %s", got, end)
			}
			tt.late(s)
			s.pace(rolled, listens) // a rollback has no bake time
			s.expect(tt.state, tt.serving, "")
			if s.status().GetBakeEndsAt() != nil {
				t.Errorf("the rollout is over, but still bakes: %v", s.status())
			}
		})
	}
}

func TestAutomaticRollbackHasACodeIfTheFormatAllows(t *testing.T) {
	for _, newest := range []bool{false, true} {
		s := start(t, 3, &clusterpb.UpdateConfig{FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK})
		if newest {
			s.withNewestFormat()
		}
		s.image("v2")
		s.pace(2, listens)
		s.failTraffic()
		s.pace(60, listens)
		if u := s.status(); !rollout.HasFailed(u) || u.GetAutomaticRollback() != newest {
			t.Errorf("newest format: %t, status: %v", newest, u)
		}
	}
}
