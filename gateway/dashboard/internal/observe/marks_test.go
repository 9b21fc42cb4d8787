package observe

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/finding"
	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// weekWith renders the charts of a stack with one sample and a timeline.
func weekWith(t *testing.T, timeline *eventspb.GetTimelineResponse) string {
	t.Helper()
	encode := func(message proto.Message) []byte {
		encoded, err := proto.Marshal(message)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	end := time.Now().Truncate(time.Hour)
	history := &samplespb.GetHistoryResponse{
		Period: samples.Period{Start: end.Add(-time.Hour), End: end, Step: time.Hour}.Message(),
		Series: []*samplespb.Series{{Subject: &samplespb.Subject{Kind: samples.Service, Name: "shop_web"}, Points: []*samplespb.Point{{Cores: 1}}}},
	}
	r := &ui.Request{
		Conn: recordedManager{timeline: encode(timeline), history: [][]byte{encode(history)}},
		URL:  &url.URL{RawQuery: "range=7d"}, Live: true, Allows: func(_, _ string) bool { return true },
	}
	find := func(context.Context, *ui.Request) (*ui.Subject, error) {
		return &ui.Subject{Title: "shop", Stack: new(controlpb.GetStackResponse)}, nil
	}
	html, err := ui.Load(t.Context(), r, find, Stats).Document()
	if err != nil {
		t.Fatal(err)
	}
	return string(html)
}

func TestFrequentDeploysDoNotDisplaceFindings(t *testing.T) {
	start := time.Now().Add(-24 * time.Hour)
	at := func(minute int) *timestamppb.Timestamp {
		return timestamppb.New(start.Add(time.Duration(minute) * time.Minute))
	}
	entries := []*eventspb.TimelineEntry{{Time: at(0), Kind: eventspb.TimelineEntry_KIND_FINDING, Severity: finding.SeverityError, Description: "the outage"}}
	for i := 1; i <= 2*maxChartMarks; i++ {
		entries = append(entries,
			&eventspb.TimelineEntry{Time: at(i), Kind: eventspb.TimelineEntry_KIND_DEPLOY},
			&eventspb.TimelineEntry{Time: at(i), EndedAt: at(i + 1), Kind: eventspb.TimelineEntry_KIND_FINDING})
	}
	page := weekWith(t, &eventspb.GetTimelineResponse{Entries: entries})
	for _, want := range []string{"the outage", "mark only the latest 600 deploys and findings"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not contain %q", want)
		}
	}
}

func TestChartsReportAnIncompleteTimeline(t *testing.T) {
	gap := &eventspb.TimelineEntry{Time: timestamppb.Now(), Kind: eventspb.TimelineEntry_KIND_GAP, Description: "no leader for up to 5m"}
	page := weekWith(t, &eventspb.GetTimelineResponse{Entries: []*eventspb.TimelineEntry{gap}, Warnings: []string{"findings are not recorded"}})
	for _, want := range []string{"no leader for up to 5m", "findings are not recorded"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not contain %q", want)
		}
	}
}
