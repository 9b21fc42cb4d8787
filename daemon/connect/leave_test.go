package connect

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/proto/call"
	memberpb "github.com/muster/muster/proto/member/v1"
)

// scriptedManager is a manager that returns scripted responses to Drain and Leave, in order.
type scriptedManager struct {
	memberpb.UnimplementedMemberServiceServer

	mu           sync.Mutex
	drain, leave []func(context.Context) error
	requested    []string
}

func (l *scriptedManager) next(ctx context.Context, name string, responses *[]func(context.Context) error) error {
	l.mu.Lock()
	l.requested = append(l.requested, name)
	resp := (*responses)[0]
	*responses = (*responses)[1:]
	l.mu.Unlock()
	return resp(ctx)
}

func (l *scriptedManager) Drain(ctx context.Context, _ *memberpb.DrainRequest) (*memberpb.DrainResponse, error) {
	return &memberpb.DrainResponse{}, l.next(ctx, "drain", &l.drain)
}

func (l *scriptedManager) Leave(ctx context.Context, _ *memberpb.LeaveRequest) (*memberpb.LeaveResponse, error) {
	return &memberpb.LeaveResponse{}, l.next(ctx, "leave", &l.leave)
}

func TestLeaveHandlesManagerResponses(t *testing.T) {
	type responses = []func(context.Context) error
	done := func(context.Context) error { return nil }
	lost := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	removed := func(context.Context) error { return call.ErrRemoved("n1") }
	quorum := func(context.Context) error { return errdefs.ErrFailedPrecondition.WithMessage("no quorum") }
	tests := map[string]struct {
		drain, leave responses
		requested    []string
		kind         func(error) bool // nil: the node has left
		drained      bool             // the error reports that the node stays drained
	}{
		"success":                       {drain: responses{done}, leave: responses{done}, requested: []string{"drain", "leave"}},
		"leave response is lost":        {drain: responses{done}, leave: responses{lost, removed}, requested: []string{"drain", "leave", "leave"}},
		"drain rejected to keep quorum": {drain: responses{quorum}, requested: []string{"drain"}, kind: errdefs.IsFailedPrecondition},
		"leave rejected after drain":    {drain: responses{done}, leave: responses{quorum}, requested: []string{"drain", "leave"}, kind: errdefs.IsFailedPrecondition, drained: true},
		"node already removed":          {drain: responses{removed}, requested: []string{"drain"}, kind: errdefs.IsPermissionDenied},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				manager := &scriptedManager{drain: tt.drain, leave: tt.leave}
				c, _ := newConnectorWithServices(t, func(r grpc.ServiceRegistrar) { memberpb.RegisterMemberServiceServer(r, manager) }, first)
				err := c.Leave(t.Context(), func() []string { return []string{first} }, done, false)
				if left := err == nil; left != (tt.kind == nil) || !left && !tt.kind(err) {
					t.Errorf("error %v", err)
				}
				if err != nil && strings.Contains(err.Error(), staysDrained) != tt.drained {
					t.Errorf("error = %v; want a mention that the node stays drained: %v", err, tt.drained)
				}
				if !slices.Equal(manager.requested, tt.requested) {
					t.Errorf("asked %q, want %q", manager.requested, tt.requested)
				}
				time.Sleep(time.Minute) // let lost calls finish
			})
		})
	}
}
