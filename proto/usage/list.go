package usage

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/page"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// Limits on a node's response. They protect a manager's memory from untrusted workers.
const (
	maxTasks     = 4096
	maxPageBytes = 1 << 20
	// Maximum wire sizes of a task without its samples, and of one sample.
	taskBytes, sampleBytes = 800, 170
)

// Selects reports whether the IDs in a request select a task.
func Selects(r *statspb.ListStatsRequest, t *statspb.TaskStats) bool {
	return len(r.GetServiceIds())+len(r.GetTaskIds()) == 0 ||
		slices.Contains(r.GetServiceIds(), t.GetServiceId()) || slices.Contains(r.GetTaskIds(), t.GetTaskId())
}

// List returns all pages of one node's response. request must not specify a page. List returns
// ResourceExhausted if the response has over 4,096 tasks or more samples than requested.
func List(ctx context.Context, client statspb.StatsServiceClient, request *statspb.ListStatsRequest) ([]*statspb.TaskStats, error) {
	// Expect one sample for each step that the window touches, one before the window, and the latest.
	samples := int(min(request.GetWindow().AsDuration().Abs(), Retention)/max(request.GetStep().AsDuration(), Period)) + 4
	tasks := 0
	return page.All(func(token string) ([]*statspb.TaskStats, string, error) {
		next := proto.CloneOf(request)
		next.PageToken, next.PageSize = token, int32(maxPageBytes/(taskBytes+samples*sampleBytes))
		r, err := client.ListStats(ctx, next, grpc.MaxCallRecvMsgSize(maxPageBytes))
		tasks += max(1, len(r.GetTasks()))
		if tasks > maxTasks || slices.ContainsFunc(r.GetTasks(), func(t *statspb.TaskStats) bool {
			return len(t.GetSamples()) > samples || proto.Size(t) > taskBytes+samples*sampleBytes
		}) {
			err = fmt.Errorf("the response is larger than %d tasks of %d samples: %w", maxTasks, samples, errdefs.ErrResourceExhausted)
		}
		return r.GetTasks(), r.GetNextPageToken(), err
	})
}
