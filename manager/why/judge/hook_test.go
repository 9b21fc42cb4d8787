package judge

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestFailedHookIsNotBlamedOnTheProcess(t *testing.T) {
	const text = `spec{containers{post_start{}}} status{state:TASK_STATE_FAILED err:"post-start hook: command 1: exit status 4"
		containers{state:STATE_STOPPED started_at{} finished_at{}}}`
	task := new(clusterpb.Task)
	if err := prototext.Unmarshal([]byte(text), task); err != nil {
		t.Fatal(err)
	}
	if got := causeOfEnd(task, 1); got != whypb.Cause_CAUSE_CANNOT_START {
		t.Errorf("got %v, want a failure to start", got)
	}
}
