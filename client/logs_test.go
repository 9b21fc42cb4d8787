package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// The requested range may already be complete when a manager is lost.
func TestResumeStopsAtUntilTime(t *testing.T) {
	at := time.Unix(100, 0)
	for until, want := range map[time.Duration]bool{0: false, 1: true, time.Second: true} {
		o := &logspb.LogOptions{Until: timestamppb.New(at.Add(until))}
		if got := resumeAfter(o, at); got != want {
			t.Errorf("until %v after the last line: resumes = %v, want %v", until, got, want)
		}
	}
	o := &logspb.LogOptions{Tail: 3}
	if !resumeAfter(o, at) || o.GetTail() != -1 || !o.GetSince().AsTime().Equal(at.Add(1)) {
		t.Errorf("resumed with options %v", o)
	}
}

// quietLogs serves one stream that has only keep-alive responses, one per second. It is unavailable afterward.
type quietLogs struct {
	controlpb.LogServiceClient
	grpc.ClientStream
	keepAlives int
}

func (q *quietLogs) SubscribeLogs(
	context.Context, *controlpb.SubscribeLogsRequest, ...grpc.CallOption,
) (controlpb.LogService_SubscribeLogsClient, error) {
	return q, nil
}

func (q *quietLogs) Recv() (*controlpb.SubscribeLogsResponse, error) {
	if q.keepAlives == 0 {
		return nil, errdefs.ErrUnavailable
	}
	q.keepAlives--
	time.Sleep(time.Second)
	return &controlpb.SubscribeLogsResponse{}, nil
}

// The retry limit counts from the last response, even if the service has not logged anything.
func TestFollowLogsRetriesAfterAQuietStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := time.Now().Add(time.Minute)
		request := &controlpb.SubscribeLogsRequest{Options: &logspb.LogOptions{Follow: true}}
		discard := func(*controlpb.SubscribeLogsResponse) error { return nil }
		err := FollowLogs(t.Context(), &quietLogs{keepAlives: 60}, request, nil, discard, nil)
		if retried := time.Since(broken); !errdefs.IsUnavailable(err) || retried != logsRetryLimit+time.Second {
			t.Errorf("failed with %v after retrying for %s, want Unavailable just after %s", err, retried, logsRetryLimit)
		}
	})
}
