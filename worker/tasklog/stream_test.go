package tasklog

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestSplit uses the notation FLAG:TEXT for a record. A long text is shown as its length.
func TestSplit(t *testing.T) {
	long := strings.Repeat("x", maxLine)
	tests := map[string]struct {
		reads []string
		want  string
	}{
		"whole lines":               {[]string{"a\nb\n"}, "F:a F:b"},
		"empty lines":               {[]string{"\n\n"}, "F: F:"},
		"a line in two reads":       {[]string{"ab", "cd\n"}, "F:abcd"},
		"no newline at the end":     {[]string{"a\nb"}, "F:a P:b"},
		"maximum length":            {[]string{long + "\n"}, "F:16384"},
		"one byte too long":         {[]string{long + "y\n"}, "P:16384 F:y"},
		"long without a newline":    {[]string{long}, "P:16384"},
		"long in two reads":         {[]string{long[:maxLine-1], "xy\n"}, "P:16384 F:y"},
		"carriage returns are kept": {[]string{"a\r\n"}, "F:a\r"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := splitter{stream: stderr}
			var out []byte
			now := func() time.Time { return time.Unix(1, int64(strings.Count(string(out), "\n"))) }
			for _, r := range tt.reads {
				out = s.split(out, now(), []byte(r))
			}
			out = s.finish(out, now())
			if got := format(t, string(out)); got != tt.want {
				t.Errorf("records %q, want %q", got, tt.want)
			}
		})
	}
}

func format(t *testing.T, out string) string {
	t.Helper()
	var words []string
	for line := range strings.Lines(out) {
		line = strings.TrimSuffix(line, "\n")
		m, err := parseRecord([]byte(line))
		if err != nil {
			t.Fatal(err)
		}
		if m.GetStream() != stderr || !m.GetAt().AsTime().Equal(time.Unix(1, int64(len(words)))) {
			t.Errorf("record %q has stream %v and time %v", line, m.GetStream(), m.GetAt().AsTime())
		}
		text := line[headLen:]
		if len(text) > 100 {
			text = "16384"
		}
		words = append(words, string(line[flagAt])+":"+text)
	}
	return strings.Join(words, " ")
}

func TestParseRecordRejectsGarbage(t *testing.T) {
	for _, line := range []string{"", "hello", strings.Repeat("x", 100)} {
		if m, err := parseRecord([]byte(line)); err == nil {
			t.Errorf("parseRecord(%q) = %v, want an error", line, m)
		}
	}
}

func TestMessagePreservesOutputBytes(t *testing.T) {
	var out []byte
	s := splitter{stream: stdout}
	printed := "a\n\nb\x00c\n" + strings.Repeat("y", 3*maxLine) + "\nend"
	out = s.finish(s.split(out, time.Now(), []byte(printed)), time.Now())
	var got []byte
	for line := range strings.Lines(string(out)) {
		m, err := parseRecord([]byte(strings.TrimSuffix(line, "\n")))
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, m.GetData()...)
	}
	if diff := cmp.Diff(printed, string(got)); diff != "" {
		t.Errorf("-printed +read\n%s", diff)
	}
}

// A process that writes in blocks leaves a new partial line after each write. Each of these lines must get the full
// timeout.
func TestEachPartialLineHasItsOwnTimeout(t *testing.T) {
	s := newSink(t.TempDir(), "t1", Limits{MaxSize: 1 << 20, MaxFiles: 1})
	defer func() { _ = s.end() }()
	l, p := &logger{sinks: map[string]*sink{"t1": s}}, &pipe{taskID: "t1"}
	for i := range 4 {
		now := time.Unix(0, 0).Add(time.Duration(i) * partialLineTimeout / 2)
		l.write(p, p.split(nil, now, []byte("end\nbeginning")))
		l.partialLines.update(p, now)
		if len(l.partialLines.due(now)) > 0 {
			t.Fatalf("line %d was flushed as soon as it started", i)
		}
	}
}
