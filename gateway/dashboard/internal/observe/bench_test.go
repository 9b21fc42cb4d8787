package observe

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/histogram"
	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// recordedManager replays encoded responses: the timeline for a call, and the history for a stream.
type recordedManager struct {
	grpc.ClientStream
	timeline []byte
	history  [][]byte
}

func (m recordedManager) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	return proto.Unmarshal(m.timeline, reply.(proto.Message))
}

func (m recordedManager) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return &m, nil
}
func (recordedManager) SendMsg(any) error { return nil }
func (recordedManager) CloseSend() error  { return nil }

func (m *recordedManager) RecvMsg(response any) error {
	if len(m.history) == 0 {
		return io.EOF
	}
	next := m.history[0]
	m.history = m.history[1:]
	return proto.Unmarshal(next, response.(proto.Message))
}

// recordWeek returns a week of 100 services and 50 routes, with 5,000 deploys.
func recordWeek(b *testing.B) (m recordedManager) {
	b.Helper()
	encode := func(message proto.Message) []byte {
		encoded, err := proto.Marshal(message)
		if err != nil {
			b.Fatal(err)
		}
		return encoded
	}
	random, end := rand.New(rand.NewPCG(1, 2)), time.Now().Truncate(time.Hour)
	p := samples.Period{Start: end.Add(-samples.Retention), End: end, Step: 30 * time.Minute}
	m.history = [][]byte{encode(&samplespb.GetHistoryResponse{Period: p.Message()})}
	for i := range 150 {
		s := &samplespb.Series{Subject: &samplespb.Subject{Kind: samples.Service, Name: fmt.Sprint("shop_", i)}}
		if i >= 100 {
			s.Subject = &samplespb.Subject{Kind: samples.Route, Host: fmt.Sprint(i, ".example.org"), Path: "/"}
		}
		for step := range uint32(p.Len()) {
			point := &samplespb.Point{Step: step, Cores: random.Float32(), MemoryBytes: random.Uint64N(1 << 30), DiskBytes: random.Uint64N(1 << 30)}
			if i >= 100 {
				point = &samplespb.Point{Step: step, Requests: randomCounts(random)}
			}
			s.Points = append(s.Points, point)
		}
		m.history = append(m.history, encode(&samplespb.GetHistoryResponse{Series: []*samplespb.Series{s}}))
	}
	var entries []*eventspb.TimelineEntry
	for i := range 5000 {
		entries = append(entries, &eventspb.TimelineEntry{
			Time: timestamppb.New(p.Start.Add(time.Duration(i) * 2 * time.Minute)), Kind: eventspb.TimelineEntry_KIND_DEPLOY,
			Type: "stack", Name: "shop", Description: fmt.Sprint("revision ", i), By: "ci",
		})
	}
	m.timeline = encode(&eventspb.GetTimelineResponse{Entries: entries})
	return m
}

func randomCounts(random *rand.Rand) *routestatspb.Counts {
	c := new(routestatspb.Counts)
	for range histogram.Buckets {
		c.Requests += random.Uint64N(1000)
		c.Durations = append(c.Durations, c.GetRequests())
	}
	c.RequestsPerSecond, c.Outcomes = float64(c.GetRequests())/1800, &routestatspb.Outcomes{Served: c.GetRequests(), Failed: random.Uint64N(10)}
	return c
}

// BenchmarkStackWeek decodes a week of a large stack, and renders and compresses its pages.
func BenchmarkStackWeek(b *testing.B) {
	conn := recordWeek(b)
	find := func(context.Context, *ui.Request) (*ui.Subject, error) {
		return &ui.Subject{Title: "shop", Stack: new(controlpb.GetStackResponse)}, nil
	}
	for name, content := range map[string]ui.Content{"stats": Stats, "timeline": Timeline} {
		b.Run(name, func(b *testing.B) {
			var sent bytes.Buffer
			for b.Loop() {
				r := &ui.Request{Conn: conn, URL: &url.URL{RawQuery: "range=7d"}, Allows: func(_, _ string) bool { return true }}
				html, err := ui.Load(b.Context(), r, find, content).Document()
				if err != nil || !bytes.Contains(html, []byte("revision 4999")) || bytes.Contains(html, []byte("chart-Latency")) != content.HasCharts {
					b.Fatalf("%v: %s", err, html)
				}
				sent.Reset()
				zip := gzip.NewWriter(&sent)
				_, _ = zip.Write(html) // writing to a buffer cannot fail
				_ = zip.Close()
			}
			b.ReportMetric(float64(sent.Len())/1000, "KB")
		})
	}
}
