package state

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRebootCountsAsOneCrash(t *testing.T) {
	now := timestamppb.Now()
	task := &clusterpb.Task{Status: &clusterpb.TaskStatus{Containers: []*clusterpb.ContainerStatus{{RestartAt: now}, {RestartAt: now}}}}
	recordCrashes(task, &clusterpb.Task{}, now)
	if got := task.GetCrashStreak(); got != 1 {
		t.Errorf("the crash streak is %d, want 1", got)
	}
}
