package inplace

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

func TestSelectProcess(t *testing.T) {
	at := func(seconds int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: seconds} }
	last := &clusterpb.ContainerExit{StartedAt: at(10), FinishedAt: at(15)}
	running := &clusterpb.ContainerStatus{State: clusterpb.ContainerStatus_STATE_RUNNING, StartedAt: at(20), LastExit: last}
	for name, tt := range map[string]struct {
		status   *clusterpb.ContainerStatus
		previous bool
		since    int64
		want     [2]int64
	}{
		"never restarted":  {status: &clusterpb.ContainerStatus{StartedAt: at(20)}},
		"current":          {status: running, since: 5, want: [2]int64{20}},
		"recent lines":     {status: running, since: 25, want: [2]int64{25}},
		"previous":         {status: running, previous: true, want: [2]int64{10, 20}},
		"about to restart": {status: &clusterpb.ContainerStatus{LastExit: last, RestartAt: at(19)}, previous: true, want: [2]int64{10, 19}},
		"backing off":      {status: &clusterpb.ContainerStatus{LastExit: last}, want: [2]int64{10}},
	} {
		options := &logspb.LogOptions{Since: at(tt.since)}
		SelectProcess(options, tt.status, tt.previous)
		if got := [2]int64{options.GetSince().GetSeconds(), options.GetUntil().GetSeconds()}; got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
