package logprint

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 5, time.UTC)

func message(task string, stream logspb.LogMessage_Stream, data string) *logspb.LogMessage {
	return &logspb.LogMessage{
		TaskId: task, ServiceId: "svc", NodeId: "node", At: timestamppb.New(noon), Stream: stream, Data: []byte(data),
	}
}

type fakeStream struct {
	grpc.ClientStream
	responses []*controlpb.SubscribeLogsResponse
}

func (s *fakeStream) Recv() (*controlpb.SubscribeLogsResponse, error) {
	if len(s.responses) == 0 {
		return nil, io.EOF
	}
	r := s.responses[0]
	s.responses = s.responses[1:]
	return r, nil
}

func TestPrint(t *testing.T) {
	const (
		out = logspb.LogMessage_STREAM_STDOUT
		err = logspb.LogMessage_STREAM_STDERR
	)
	long := strings.Repeat("x", 16<<10)
	tests := map[string]struct {
		options  Options
		messages []*logspb.LogMessage
		wantOut  string
		wantErr  string
	}{
		"lines of two tasks": {
			messages: []*logspb.LogMessage{message("t1", out, "a\n"), message("task10", err, "b"), message("t1", out, "c\n")},
			wantOut:  "web.1.t1@node    | a\nweb.1.t1@node         | c\n",
			wantErr:  "web.10.task10@node    | b\n",
		},
		"raw":          {options: Options{Raw: true}, messages: []*logspb.LogMessage{message("t1", out, "a\n")}, wantOut: "a\n"},
		"timestamps":   {options: Options{Raw: true, Timestamps: true}, messages: []*logspb.LogMessage{message("t1", out, "a\n")}, wantOut: "2026-01-02T12:00:00.000000005Z a\n"},
		"no task ids":  {options: Options{NoTaskIDs: true}, messages: []*logspb.LogMessage{message("t1", out, "a\n")}, wantOut: "web.1@node    | a\n"},
		"details":      {options: Options{Raw: true, Details: true}, messages: []*logspb.LogMessage{message("t1", out, "a\n")}, wantOut: "node=node,service=svc,task=t1 a\n"},
		"unknown task": {messages: []*logspb.LogMessage{message("t9", out, "a\n")}, wantOut: "t9@node    | a\n"},
		"line fragments": {
			options:  Options{Raw: true, Timestamps: true},
			messages: []*logspb.LogMessage{message("t1", out, long), message("t1", out, "end\n")},
			wantOut:  "2026-01-02T12:00:00.000000005Z " + long + "end\n",
		},
		"fragments interleaved with another stream": {
			options:  Options{Raw: true},
			messages: []*logspb.LogMessage{message("t1", out, long), message("t1", err, "no\n"), message("t1", out, "end\n")},
			wantOut:  long + "\nend\n", wantErr: "no\n",
		},
		"progress line with carriage returns": {
			options:  Options{Raw: true},
			messages: []*logspb.LogMessage{message("t1", out, "\r10%"), message("t1", out, "\r20%"), message("t1", out, "\n"), message("t1", out, "done\n")},
			wantOut:  "\r10%\r20%\ndone\n",
		},
		"a single container, byte for byte": {
			options:  Options{Single: true},
			messages: []*logspb.LogMessage{message("t1", out, "a"), message("t1", err, "no\n"), message("t1", out, "b")},
			wantOut:  "ab", wantErr: "no\n",
		},
		"attributes": {
			options:  Options{Single: true, Details: true},
			messages: []*logspb.LogMessage{{At: timestamppb.New(noon), Data: []byte("a\n"), Attrs: map[string]string{"tag": "x,y", "ZONE": "1"}}},
			wantOut:  "ZONE=1,tag=x%2Cy a\n",
		},
		"unterminated last fragment": {options: Options{Raw: true}, messages: []*logspb.LogMessage{message("t1", out, long)}, wantOut: long + "\n"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			p := &Printer{
				Out: &stdout, Err: &stderr, Options: tt.options,
				Tasks:  map[string]*clusterpb.Task{"t1": {ServiceId: "web", Slot: 1}, "task10": {ServiceId: "web", Slot: 10}},
				Lookup: func(context.Context, string) (*clusterpb.Task, error) { return nil, errdefs.ErrNotFound },
			}
			if err := p.Copy(t.Context(), &fakeStream{responses: []*controlpb.SubscribeLogsResponse{{Messages: tt.messages}}}); err != nil {
				t.Fatal(err)
			}
			if stdout.String() != tt.wantOut || stderr.String() != tt.wantErr {
				t.Errorf("out %q, err %q, want %q and %q", stdout.String(), stderr.String(), tt.wantOut, tt.wantErr)
			}
			if !p.Last.Equal(noon) {
				t.Errorf("last = %s, want %s", p.Last, noon)
			}
		})
	}
}

// Timestamps have a fixed width, even with trailing zeros.
func TestTimestampsHaveFixedWidth(t *testing.T) {
	for _, at := range []time.Time{noon, noon.Add(-5), noon.Add(1e8 - 5)} {
		var out bytes.Buffer
		m := message("t1", logspb.LogMessage_STREAM_STDOUT, "a\n")
		m.At = timestamppb.New(at)
		if err := (&Printer{Out: &out, Options: Options{Raw: true, Timestamps: true}}).Print(t.Context(), m); err != nil {
			t.Fatal(err)
		}
		if got, want := len(out.String()), len("2026-01-02T12:00:00.000000005Z a\n"); got != want {
			t.Errorf("%q has %d characters, want %d", out.String(), got, want)
		}
	}
}

// closedWriter is a writer that fails like a closed file.
type closedWriter struct{}

func (closedWriter) Write([]byte) (int, error) { return 0, os.ErrClosed }

func TestCopyStopsWhenOutputIsClosed(t *testing.T) {
	in := &fakeStream{responses: []*controlpb.SubscribeLogsResponse{
		{Messages: []*logspb.LogMessage{message("t1", logspb.LogMessage_STREAM_STDOUT, "a\n")}}, {},
	}}
	p := &Printer{Out: closedWriter{}, Err: io.Discard, Options: Options{Raw: true}}
	if err := p.Copy(t.Context(), in); !errors.Is(err, os.ErrClosed) {
		t.Errorf("ended with %v", err)
	}
	if len(in.responses) != 1 {
		t.Error("reading continued, want it to stop")
	}
}

func TestCopyPrintsWarnings(t *testing.T) {
	var stderr bytes.Buffer
	p := &Printer{Out: io.Discard, Err: &stderr}
	if err := p.Copy(t.Context(), &fakeStream{responses: []*controlpb.SubscribeLogsResponse{{Warning: "node beta is down"}}}); err != nil {
		t.Fatal(err)
	}
	if got := stderr.String(); got != "muster: warning: node beta is down\n" {
		t.Errorf("warning = %q", got)
	}
}

func TestWarnOfGoneListsRemovedTasks(t *testing.T) {
	var warned strings.Builder
	p := &Printer{Err: &warned, Lookup: func(_ context.Context, id string) (*clusterpb.Task, error) {
		if id == "kept" {
			return &clusterpb.Task{Id: id}, nil
		}
		return nil, errdefs.ErrNotFound
	}}
	p.WarnOfGone(t.Context(), []string{"kept"})
	p.WarnOfGone(t.Context(), []string{"kept", "removed1"})
	if got := warned.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "removed1") || strings.Contains(got, "kept") {
		t.Errorf("warnings = %q, want one about removed1", got)
	}
}
