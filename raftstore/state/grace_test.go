package state_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestGracePeriodOfAStoppingTaskOnlyShrinks(t *testing.T) {
	s := storetest.State(t, task("t1", "s1"))
	for _, step := range []struct {
		grace, want time.Duration
		index       uint64
	}{{time.Minute, time.Minute, 2}, {time.Hour, time.Minute, 2}, {0, 0, 4}} {
		stop := state.SetDesired("t1", lifecycle.Shutdown, "")
		stop.GetSetDesired().StopGrace = durationpb.New(step.grace)
		s = storetest.Apply(t, s, stop)
		if got, _ := s.Task("t1"); got.GetStopGrace().AsDuration() != step.want || got.GetDesiredIndex() != step.index {
			t.Errorf("%+v: got %v", step, got)
		}
	}
}
