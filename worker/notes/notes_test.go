package notes

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/proto/call"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// TestWithoutALeader checks that callers never block, the queue is limited, and dropped events are
// counted.
func TestWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			got     []*eventspb.Note
			dropped uint32
			reports int
		)
		requests, elected := make(map[string]bool), time.Now().Add(time.Hour)
		r := New(nil, slog.New(slog.DiscardHandler))
		r.report = func(ctx context.Context, report *eventspb.ReportEventsRequest) error {
			md, _ := metadata.FromOutgoingContext(ctx)
			requests[md.Get(call.RequestIDKey)[0]] = true
			if time.Now().Before(elected) {
				return errdefs.ErrUnavailable
			}
			got, dropped, reports = append(got, report.GetNotes()...), dropped+report.GetDropped(), reports+1
			return nil
		}
		user := call.NewContext(t.Context(), call.Principal{Kind: call.Local, NodeID: "m2"})
		for i := range maxQueued + 7 {
			r.Record(user, strconv.Itoa(i), "kill", nil)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		if err := r.Run(ctx); err != nil || len(got) != maxQueued || dropped != 7 || len(requests) != reports {
			t.Fatalf("%d events and %d dropped in %d reports with %d request ids: %v", len(got), dropped, reports, len(requests), err)
		}
		for i, n := range got {
			if n.GetId() != strconv.Itoa(i) || n.GetOrigin().GetNodeId() != "m2" || n.GetAttributes()["at"] != "2000-01-01T00:00:00Z" {
				t.Fatalf("note %d is %v", i, n)
			}
		}
	})
}
