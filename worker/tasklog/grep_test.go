package tasklog

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	logspb "github.com/muster/muster/proto/logs/v1"
)

// store appends one record per second to the log of t1, like a newly started logger. Text without a
// newline is a partial line; "E:" marks standard error.
func (p *testNode) store(t *testing.T, l Limits, texts ...string) {
	t.Helper()
	var records []byte
	for i, text := range texts {
		stream, flag := stdout, byte(piece)
		if rest, ok := strings.CutPrefix(text, "E:"); ok {
			stream, text = stderr, rest
		}
		if rest, ok := strings.CutSuffix(text, "\n"); ok {
			flag, text = fullLine, rest
		}
		records = appendRecord(records, time.Unix(int64(i), 0), stream, flag, []byte(text))
	}
	s := newSink(p.StateDir, "t1", l)
	if err := errors.Join(s.write(records), s.end()); err != nil {
		t.Fatal(err)
	}
}

func TestGrep(t *testing.T) {
	p := newTestNode(t)
	p.store(t, Limits{MaxSize: 100, MaxFiles: 9},
		"error 0\n", "fine\n", "error 2\n", "err", "E:between\n", "or 5\n", "fine\n", "E:error 7\r\n", "fine\n", "prompt")
	at := func(s int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: s} }
	for name, tt := range map[string]struct {
		o    *logspb.LogOptions
		want string
	}{
		"all":                            {&logspb.LogOptions{Grep: "error", Tail: -1}, "error 0\nerror 2\nerror 5\nE:error 7\r\n"},
		"tail counts matches":            {&logspb.LogOptions{Grep: "error", Tail: 2}, "error 5\nE:error 7\r\n"},
		"tail with follow":               {&logspb.LogOptions{Grep: "error", Tail: 1, Follow: true}, "E:error 7\r\n"},
		"zero tail":                      {&logspb.LogOptions{Grep: "error"}, ""},
		"tail and until":                 {&logspb.LogOptions{Grep: "error", Tail: 2, Until: at(6)}, "error 2\nerror 5\n"},
		"long tail with since and until": {&logspb.LogOptions{Grep: "error", Tail: 9, Since: at(1), Until: at(2)}, "error 2\n"},
		"no match":                       {&logspb.LogOptions{Grep: "stdout", Tail: 3}, ""},
		"anchors":                        {&logspb.LogOptions{Grep: `^or|7$`, Tail: -1}, "E:error 7\r\n"},
		"an unfinished line":             {&logspb.LogOptions{Grep: "(?i)PROMPT", Tail: 1}, "prompt"},
	} {
		if got := p.read(t, "t1", tt.o); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestGrepMarksASplitLine(t *testing.T) {
	p := newTestNode(t)
	p.store(t, Limits{MaxSize: 1 << 20, MaxFiles: 1},
		slices.Concat(slices.Repeat([]string{"a"}, maxPieces), slices.Repeat([]string{"b"}, maxPieces), []string{"c\n", "c d\n"})...)
	for pattern, want := range map[string]string{
		"a":  strings.Repeat("a", maxPieces) + "[...]\n",
		"b":  "[...]" + strings.Repeat("b", maxPieces) + "[...]\n",
		"^c": "[...]c\nc d\n",
		`\[`: "",
	} {
		for _, tail := range []int64{-1, 2} {
			if got := p.read(t, "t1", &logspb.LogOptions{Grep: pattern, Tail: tail}); got != want {
				t.Errorf("%s with tail %d: got %q, want %q", pattern, tail, got, want)
			}
		}
	}
}

func TestLongSearchShowsProgressAndCanBeStopped(t *testing.T) {
	p := newTestNode(t)
	p.store(t, Limits{MaxSize: 1 << 20, MaxFiles: 1}, strings.SplitAfter(strings.Repeat("hay\n", 2000)+"needle", "\n")...)
	stop := errors.New("stop")
	r := &Reader{StateDir: p.StateDir}
	err := r.Read(t.Context(), "t1", &logspb.LogOptions{Grep: "needle", Tail: 1}, func(m *logspb.LogMessage) error {
		if len(m.GetData()) > 0 {
			t.Errorf("%q came before any sign of progress", m.GetData())
		}
		return stop
	})
	if !errors.Is(err, stop) {
		t.Errorf("the search ended with %v", err)
	}
}

func TestReadReturnsWhileTaskKeepsWriting(t *testing.T) {
	p, limits := newTestNode(t), Limits{MaxSize: 1 << 20, MaxFiles: 1}
	p.store(t, limits, "old\n")
	r := &Reader{StateDir: p.StateDir}
	err := r.Read(t.Context(), "t1", &logspb.LogOptions{Tail: -1}, func(m *logspb.LogMessage) error {
		if string(m.GetData()) != "old\n" {
			return errors.New("read past the end that the log had")
		}
		p.store(t, limits, "new\n")
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
