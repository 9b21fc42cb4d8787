package judge

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestTaskThatFailsForLackOfTheNodesResources(t *testing.T) {
	for cause, tt := range map[whypb.Cause]struct {
		status *clusterpb.TaskStatus
		remedy string
	}{
		whypb.Cause_CAUSE_OUT_OF_MEMORY: {&clusterpb.TaskStatus{
			State: lifecycle.Failed, Failure: clusterpb.TaskStatus_FAILURE_NODE_MEMORY, Containers: []*clusterpb.ContainerStatus{{OomKilled: true, ExitCode: 137}},
		}, "largest users of memory on b"},
		whypb.Cause_CAUSE_RUN_DIRECTORY_PRESSURE: {&clusterpb.TaskStatus{State: lifecycle.Failed, Failure: clusterpb.TaskStatus_FAILURE_RUN_DIRECTORY_FULL}, "du -x /run"},
	} {
		s := newScene(t)
		s.place(tt.status)
		got := Service(s.State, s.Service("web"), s.Now).Answer(s.Evidence)
		if got.GetCause() != cause || !strings.Contains(strings.Join(got.GetRemedies(), " "), tt.remedy) {
			t.Errorf("got %v, want %s and a remedy with %q", got, cause, tt.remedy)
		}
	}
}
