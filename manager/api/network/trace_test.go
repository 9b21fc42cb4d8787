package network

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// fixedStore is a read-only store with a fixed state.
type fixedStore struct {
	once.Store

	state *state.State
}

func (h fixedStore) State() *state.State { return h.state }

// TestTraceFromUnresponsiveNode checks that the error names the unresponsive node and cannot
// be mistaken for an unavailable leader.
func TestTraceFromUnresponsiveNode(t *testing.T) {
	s := &Server{Store: fixedStore{state: cluster(t)}, Node: func(string, string) (*grpc.ClientConn, error) {
		return nil, errdefs.ErrUnavailable.WithMessage("connection refused")
	}}
	_, err := s.TraceConnection(t.Context(), &controlpb.TraceConnectionRequest{From: "web", To: "db:6379"})
	if errdefs.IsUnavailable(err) || err == nil || !strings.HasPrefix(err.Error(), "node one, where web.1 runs, does not respond: connection refused") {
		t.Errorf("got %v", err)
	}
}

// TestTraceFromHostNetwork checks that a trace from a task in the host network is rejected.
func TestTraceFromHostNetwork(t *testing.T) {
	agent := &clusterpb.Task{Id: "t9", ServiceName: "agent", Slot: 1, Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{Networks: storetest.Networks("host")}}
	st := storetest.Apply(t, cluster(t), state.CreateTask(agent), state.AssignTask("t9", "n1", nil), state.ObserveTask("t9", &clusterpb.TaskStatus{State: lifecycle.Running}))
	_, err := (&Server{Store: fixedStore{state: st}}).TraceConnection(t.Context(), &controlpb.TraceConnectionRequest{From: "t9", To: "db:6379"})
	if !errdefs.IsFailedPrecondition(err) || !strings.HasPrefix(err.Error(), "task agent.1 uses network host") {
		t.Errorf("got %v", err)
	}
}
