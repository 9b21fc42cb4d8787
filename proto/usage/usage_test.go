package usage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
)

func TestBetween(t *testing.T) {
	at := func(seconds int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: seconds} }
	first := &statspb.Sample{At: at(10), CpuNanos: 1e9, CpuPeriods: 10, ReceivedBytes: 100}
	for name, tt := range map[string]struct {
		next *statspb.Sample
		want Rate
	}{
		"busy": {
			&statspb.Sample{At: at(12), CpuNanos: 4e9, CpuPeriods: 30, ThrottledPeriods: 5, ReceivedBytes: 102, SentBytes: 4, ReadBytes: 6, WrittenBytes: 8},
			Rate{Cores: 1.5, Throttled: 0.25, Received: 1, Sent: 2, Read: 3, Written: 4},
		},
		"counter reset":  {&statspb.Sample{At: at(12), CpuNanos: 2e9, CpuPeriods: 10, ReceivedBytes: 7}, Rate{Cores: 0.5}},
		"no time passed": {&statspb.Sample{At: at(10), CpuNanos: 2e9}, Rate{}},
	} {
		if got := Between(first, tt.next); got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}

// fakeStatsClient is a fake cluster in which a node's ID selects its behavior. A node without a special ID returns
// two pages.
type fakeStatsClient struct{}

func (fakeStatsClient) ListStats(ctx context.Context, r *statspb.ListStatsRequest, _ ...grpc.CallOption) (*statspb.ListStatsResponse, error) {
	md, _ := metadata.FromOutgoingContext(ctx)
	switch node := call.Target(metadata.NewIncomingContext(ctx, md)); {
	case node == "hangs":
		<-ctx.Done()
		return nil, ctx.Err()
	case node == "fails":
		return nil, errors.New("refused")
	case node == "endless":
		return &statspb.ListStatsResponse{NextPageToken: fmt.Sprint(r.GetPageToken() != "true")}, nil
	case node == "floods":
		return &statspb.ListStatsResponse{Tasks: []*statspb.TaskStats{{Samples: make([]*statspb.Sample, 5)}}}, nil
	case node == "lies":
		return &statspb.ListStatsResponse{Tasks: []*statspb.TaskStats{{ServiceId: "db"}, {ServiceId: "web", ServiceName: "\x1b[J", NodeId: "other"}}}, nil
	case r.GetPageToken() == "":
		return &statspb.ListStatsResponse{Tasks: []*statspb.TaskStats{{TaskId: node + "1"}}, NextPageToken: "more"}, nil
	default:
		return &statspb.ListStatsResponse{Tasks: []*statspb.TaskStats{{TaskId: node + "2"}}}, nil
	}
}

func TestGatherOmitsUnresponsiveNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := &clusterpb.Node{Id: "off", Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN}}
		start := time.Now()
		tasks, warnings := Gather(t.Context(), fakeStatsClient{},
			[]*clusterpb.Node{{Id: "hangs"}, {Id: "a"}, down, {Id: "fails"}, {Id: "b"}, {Id: "hangs"}}, &statspb.ListStatsRequest{})
		var ids []string
		for _, task := range tasks {
			ids = append(ids, task.GetTaskId())
		}
		if fmt.Sprint(ids) != "[a1 a2 b1 b2]" || time.Since(start) != nodeTimeout {
			t.Errorf("tasks %v after %s", ids, time.Since(start))
		}
		const want = `the tasks of node hangs are omitted: it did not respond in time
the tasks of node off are omitted: it is down
the tasks of node fails are omitted: refused
the tasks of node hangs are omitted: it did not respond in time`
		if got := fmt.Sprint(errors.Join(warnings...)); got != want {
			t.Errorf("warnings:\n%s", got)
		}
	})
}

func TestGatherDoesNotTrustNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tasks, warnings := Gather(t.Context(), fakeStatsClient{},
			[]*clusterpb.Node{{Id: "endless"}, {Id: "floods"}, {Id: "lies"}}, &statspb.ListStatsRequest{ServiceIds: []string{"web"}})
		if len(warnings) != 2 || len(tasks) != 1 || tasks[0].GetNodeId() != "lies" || strings.Contains(tasks[0].GetServiceName(), "\x1b") {
			t.Errorf("tasks %v, warnings %v", tasks, warnings)
		}
	})
}
