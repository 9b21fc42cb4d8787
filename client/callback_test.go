package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/internal/task/servicetest"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// repeating is a stream that sends the same response until its context is done.
type repeating[T any] struct {
	grpc.ClientStream
	ctx      context.Context
	response *T
}

func (s repeating[T]) Recv() (*T, error) { return s.response, s.ctx.Err() }

// fakeStreams serves repeating streams and counts them.
type fakeStreams struct {
	controlpb.ServiceServiceClient
	view   *controlpb.FollowServiceResponse
	opened int
}

func (f *fakeStreams) FollowService(ctx context.Context, _ *controlpb.FollowServiceRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[controlpb.FollowServiceResponse], error) {
	f.opened++
	return repeating[controlpb.FollowServiceResponse]{ctx: ctx, response: f.view}, nil
}

func (f *fakeStreams) SubscribeLogs(ctx context.Context, _ *controlpb.SubscribeLogsRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[controlpb.SubscribeLogsResponse], error) {
	f.opened++
	return repeating[controlpb.SubscribeLogsResponse]{ctx: ctx, response: new(controlpb.SubscribeLogsResponse)}, nil
}

// A callback may return Unavailable from a call of its own. That error must not be mistaken for a broken stream.
func TestCallbackErrorIsNotRetried(t *testing.T) {
	failure := errdefs.ErrUnavailable.WithMessage("nested call")
	api := &fakeStreams{view: servicetest.Routed(servicetest.Service(1, 1, 0), nil)}
	_, err := Wait(t.Context(), api, "web", converge.Goal{}, func(*controlpb.FollowServiceResponse, converge.Report) error { return failure })
	if !errors.Is(err, failure) || api.opened != 1 {
		t.Errorf("Wait = %v after %d streams, want the callback's error after 1", err, api.opened)
	}
	request := &controlpb.SubscribeLogsRequest{Options: &logspb.LogOptions{Follow: true}}
	err = FollowLogs(t.Context(), api, request, nil, func(*controlpb.SubscribeLogsResponse) error { return failure }, nil)
	if !errors.Is(err, failure) || api.opened != 2 {
		t.Errorf("FollowLogs = %v after %d streams, want the callback's error after 1", err, api.opened-1)
	}
}

func TestWaitForRemovedServiceFails(t *testing.T) {
	_, err := Wait(t.Context(), &fakeStreams{view: new(controlpb.FollowServiceResponse)}, "web", converge.Goal{}, nil)
	if !errdefs.IsNotFound(err) {
		t.Errorf("Wait = %v, want not found", err)
	}
}

func TestAwaitLeaderWithoutNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := AwaitLeader(t.Context(), nil, func() error { return errdefs.ErrUnavailable }); !errdefs.IsUnavailable(err) {
			t.Errorf("AwaitLeader = %v, want unavailable", err)
		}
	})
}
