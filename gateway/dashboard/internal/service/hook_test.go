package service

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestDiffHidesVariablesOfHooks(t *testing.T) {
	record := func(h *clusterpb.Hook) *clusterpb.SpecRecord {
		return &clusterpb.SpecRecord{Spec: &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{PreStop: h}}}}}
	}
	hook := &clusterpb.Hook{Commands: []*clusterpb.HookCommand{{Command: []string{"leave"}, Env: []string{"KEY=s3cret"}}}}
	if got := fmt.Sprint(diff(record(nil), record(hook), showSpec)); !strings.Contains(got, "PreStop.1.Env.KEY") || strings.Contains(got, "s3cret") {
		t.Errorf("got %s", got)
	}
}
