package probation

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestPeriod(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		exits          int
		lifetime, want time.Duration
	}{
		"a single exit":     {1, time.Minute, Min},
		"a fast loop":       {2, time.Second, Min},
		"a slow loop":       {2, time.Minute, 2 * time.Minute},
		"a very slow loop":  {2, Max - time.Second, Max},
		"isolated failures": {5, Max, Min},
	} {
		exited := &clusterpb.Task{
			RunningAt: timestamppb.New(now.Add(-c.lifetime)),
			Status:    &clusterpb.TaskStatus{State: lifecycle.Failed, At: timestamppb.New(now)},
		}
		if got := (Exits{Count: c.exits, Exited: exited}).period(new(clusterpb.Task), now); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
