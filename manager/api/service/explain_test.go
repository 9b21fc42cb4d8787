package service_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// TestExplainGroupsPendingTasks checks that tasks pending for the same reason are listed on one line, in slot order.
func TestExplainGroupsPendingTasks(t *testing.T) {
	s := newStore(t, web())
	for i, reason := range []string{"no room", "no room", "", "no room"} {
		s.Commit(state.CreateTask(&clusterpb.Task{
			Id: fmt.Sprint("t", i), ServiceId: "s1", ServiceName: "web", Slot: uint32(12 - i), Desired: lifecycle.Running,
			Status: &clusterpb.TaskStatus{State: lifecycle.Pending, Err: reason},
		}))
	}
	api := serve(s)
	api.Explain = func(*state.State, *clusterpb.Service, time.Time) []*controlpb.NodeVerdict { return nil }
	resp, err := api.ExplainService(context.Background(), &controlpb.ExplainServiceRequest{Service: "web"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, w := range resp.GetWaiting() {
		got = append(got, fmt.Sprintf("%s+%d %s", w.GetTask(), w.GetOthers(), w.GetWhy()))
	}
	if diff := cmp.Diff([]string{"web.9+2 no room", "web.10+0 "}, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
