package logs

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/logprint"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// silentLogs is a fake that accepts every call and then hangs, like a stopped daemon. Before the first call hangs, it
// sends one line for each delay in the field "after".
type silentLogs struct {
	after []time.Duration
	calls int
	last  *logspb.LogOptions
}

func (l *silentLogs) SubscribeLogs(ctx context.Context, r *controlpb.SubscribeLogsRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[controlpb.SubscribeLogsResponse], error) {
	l.calls++
	l.last = r.GetOptions()
	after := l.after
	l.after = nil
	return &silentStream{ctx: ctx, after: after}, nil
}

type silentStream struct {
	grpc.ClientStream
	ctx   context.Context
	after []time.Duration
}

func (s *silentStream) Recv() (*controlpb.SubscribeLogsResponse, error) {
	if len(s.after) == 0 {
		<-s.ctx.Done()
		return nil, s.ctx.Err()
	}
	time.Sleep(s.after[0])
	s.after = s.after[1:]
	return &controlpb.SubscribeLogsResponse{Messages: []*logspb.LogMessage{{TaskId: "t", At: timestamppb.Now(), Data: []byte("x\n")}}}, nil
}

// The client times out on a manager that accepts the call and sends nothing.
func TestIdleLogStreamTimesOut(t *testing.T) {
	for name, tt := range map[string]struct {
		follow bool
		after  []time.Duration
		lines  int
		took   time.Duration // at most
	}{
		"idle from the start":   {true, nil, 0, 45 * time.Second},
		"idle after some lines": {true, []time.Duration{9 * time.Second, 9 * time.Second}, 2, 80 * time.Second},
		"not following":         {false, nil, 0, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var out, warned bytes.Buffer
				p := &logprint.Printer{Out: &out, Err: &warned, Options: logprint.Options{Raw: true}}
				start := time.Now()
				err := Copy(t.Context(), &silentLogs{after: tt.after}, p, &controlpb.SubscribeLogsRequest{Options: &logspb.LogOptions{Follow: tt.follow}})
				if !errdefs.IsUnavailable(err) || !strings.Contains(err.Error(), "no data received from the managers for 10s") || time.Since(start) > tt.took {
					t.Errorf("Copy returned after %v with %v", time.Since(start), err)
				}
				if tt.follow && !strings.Contains(warned.String(), "warning: no data received from the managers for 10s, retrying\n") {
					t.Errorf("warned %q", warned.String())
				}
				if got := strings.Count(out.String(), "x\n"); got != tt.lines {
					t.Errorf("%d lines, want %d", got, tt.lines)
				}
			})
		})
	}
}

// leaderChangeLogs simulates a leader that is lost after reporting three tasks. The next leader closes the stream.
type leaderChangeLogs struct{ calls int }

func (c *leaderChangeLogs) SubscribeLogs(context.Context, *controlpb.SubscribeLogsRequest, ...grpc.CallOption) (grpc.ServerStreamingClient[controlpb.SubscribeLogsResponse], error) {
	c.calls++
	if c.calls == 1 {
		return &scriptedStream{responses: []*controlpb.SubscribeLogsResponse{{Printing: &controlpb.Printing{TaskIds: []string{"a", "b", "c"}}}, {}}, end: errdefs.ErrUnavailable}, nil
	}
	return &scriptedStream{responses: []*controlpb.SubscribeLogsResponse{{Printing: &controlpb.Printing{TaskIds: []string{"b"}}}}, end: io.EOF}, nil
}

type scriptedStream struct {
	grpc.ClientStream
	responses []*controlpb.SubscribeLogsResponse
	end       error
}

func (s *scriptedStream) Recv() (*controlpb.SubscribeLogsResponse, error) {
	if len(s.responses) == 0 {
		return nil, s.end
	}
	r := s.responses[0]
	s.responses = s.responses[1:]
	return r, nil
}

// The warning lists tasks removed during a leader change, because their last lines can no longer be
// read.
func TestWarnsOfTasksRemovedDuringLeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var warned bytes.Buffer
		p := &logprint.Printer{Out: io.Discard, Err: &warned, Lookup: func(_ context.Context, id string) (*clusterpb.Task, error) {
			if id == "b" {
				return &clusterpb.Task{Id: id}, nil
			}
			return nil, errdefs.ErrNotFound
		}}
		if err := Copy(t.Context(), &leaderChangeLogs{}, p, &controlpb.SubscribeLogsRequest{Options: &logspb.LogOptions{Follow: true}}); err != nil {
			t.Fatal(err)
		}
		if got, want := warned.String(), "muster: warning: the last log lines may be missing for tasks that were removed while no manager was reachable: a, c\n"; got != want {
			t.Errorf("warned %q, want %q", got, want)
		}
	})
}
