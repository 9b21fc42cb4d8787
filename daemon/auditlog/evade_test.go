package auditlog

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
	callpb "github.com/muster/muster/proto/call/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const kill = insidepb.InsideService_KillContainer_FullMethodName

func asMallory(t *testing.T) context.Context {
	t.Helper()
	return call.NewContext(t.Context(), call.Principal{Kind: call.Person, User: "mallory"})
}

func TestUserFloodDoesNotEvictEarlierRecords(t *testing.T) {
	for _, name := range []string{changes, calls, copies, rejectionsSeries} {
		synctest.Test(t, func(t *testing.T) {
			const size, each = 1 << 20, 4 << 10
			l := newLog(t.TempDir(), size)
			defer start(t, l)()
			add := func(user, recordID string) {
				r := &auditpb.Record{Time: timestamppb.Now(), Id: recordID, Call: &callpb.Attribution{User: user}, Error: strings.Repeat("x", each)}
				if name == copies { // simulate a node that forges user names
					r.CopiedAt, r.Node, r.Call.User = r.GetTime(), user, recordID
				}
				l.add(name, r)
			}
			flood := func() {
				for i := range size / each {
					add("mallory", strconv.Itoa(i))
				}
				time.Sleep(time.Second)
			}
			add("alice", "before")
			add("mallory", "deed")
			flood()
			add("alice", "meanwhile")
			flood()
			add("mallory", "newest")
			time.Sleep(quotaPeriod)
			add("mallory", "tomorrow")
			flood()
			all, _ := readAll(t, l, new(auditpb.ReadAuditRequest))
			for recordID, want := range map[string]bool{"before": true, "deed": true, "meanwhile": true, "newest": false, "tomorrow": true, "255": true} {
				if strings.Contains(ids(all), recordID) != want {
					t.Errorf("%s: record %s is kept: %t", name, recordID, !want)
				}
			}
		})
	}
}

func TestCanceledCallIsRecordedDespiteRateLimit(t *testing.T) {
	leader := new(reportCounter)
	r := NewRecorder(newLog(t.TempDir(), 0), leader)
	defer r.Start(t.Context())()
	for range r.limits[rejectionsSeries].each {
		_ = r.Unary(asMallory(t), kill, nil, func() error { return errdefs.ErrNotFound })
	}
	_ = r.Unary(asMallory(t), kill, nil, func() error { return context.Canceled })
	if got, _ := readAll(t, r.Log, &auditpb.ReadAuditRequest{Filters: []string{"result=" + audit.Unknown}}); len(got) != 1 || leader.Load() != 1 {
		t.Errorf("%d records, %d copies", len(got), leader.Load())
	}
}

// unreadStream is a server stream for a call whose handler does not read the request.
type unreadStream struct {
	grpc.ServerStream
	t *testing.T
}

func (s unreadStream) Context() context.Context { return asMallory(s.t) }
func (unreadStream) RecvMsg(any) error          { return nil }
func (unreadStream) SetTrailer(metadata.MD)     {}

func TestRecordedTrailerIsTrustedOnlyFromLeader(t *testing.T) {
	r := NewRecorder(newLog(t.TempDir(), 0), new(reportCounter))
	defer r.Start(t.Context())()
	_ = r.Stream(unreadStream{t: t}, kill, func(in grpc.ServerStream) error {
		in.SetTrailer(metadata.Pairs("muster-recorded", "true"))
		return nil
	})
	if got, _ := readAll(t, r.Log, new(auditpb.ReadAuditRequest)); len(got) != 1 {
		t.Errorf("%d records", len(got))
	}
}

func TestNewClusterIsRecordedAfterFutureTimestamp(t *testing.T) {
	l, now := newLog(t.TempDir(), 0), int(time.Now().Unix())
	defer start(t, l)()
	l.Applying(t.Context())(change(1000, now+3600))
	l.Applying(t.Context())(change(5, now))
	if got, _ := readAll(t, l, new(auditpb.ReadAuditRequest)); len(got) != 2 {
		t.Errorf("got %s", ids(got))
	}
}
