package tasklog

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

func (p *testNode) losslessTap(t *testing.T, id string) *Tap {
	t.Helper()
	tap, err := OpenLosslessTap(t.Context(), p.RunDir, id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tap.Close)
	return tap
}

// fill writes until the task blocks, and returns the output.
func (w *writers) fill(t *testing.T) string {
	t.Helper()
	data := strings.Repeat("0123456789abcdef\n", tapSize/4)
	_ = w.out.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
	n, err := w.out.WriteString(data)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("wrote %d bytes past an unread tap: %v", n, err)
	}
	_ = w.out.SetWriteDeadline(time.Time{})
	return data[:n]
}

// The taps in this test are created before the task's process starts. When full, they block only their own task. They
// receive all output of that process and no output of the next run. The log is complete even before the taps are read.
func TestLosslessTap(t *testing.T) {
	p := newTestNode(t)
	taps := []*Tap{p.losslessTap(t, "a"), p.losslessTap(t, "a")}
	p.start(t)
	w := p.task(t, "a")
	want := w.fill(t)
	p.task(t, "b").print(t, "%s", strings.Repeat("of another task\n", tapSize/16))
	Unblock(p.RunDir, "a")
	remainder := strings.Repeat("x", 2*readSize)
	w.print(t, "%s", remainder)
	w.close()
	if want += remainder; p.read(t, "a", all()) != want {
		t.Error("the log differs from the output")
	}
	p.task(t, "a").print(t, "of the next run\n")
	for _, tap := range taps {
		var got tapped
		tap.Finish()
		if tap.CopyTo(&got); got.out.String() != want {
			t.Errorf("the tap has %d bytes, want %d", got.out.Len(), len(want))
		}
	}
}

func TestClosedLosslessTapUnblocksTheTask(t *testing.T) {
	p := newTestNode(t)
	p.start(t)
	w := p.task(t, "a")
	tap := p.losslessTap(t, "a")
	w.fill(t)
	_, _ = tap.pipe.Close(), tap.writer.Close() // as when the daemon dies
	w.print(t, "%s", strings.Repeat("x", 2*tapSize))
}

// A tap ends even if its process never starts. A tap also receives the output of a task that stores no logs.
func TestLosslessTapWithoutLog(t *testing.T) {
	p := newTestNode(t)
	p.start(t)
	unused, tap := p.losslessTap(t, "never"), p.losslessTap(t, "a")
	w := p.limited(t, "a", Limits{MaxFiles: NoFiles})
	w.print(t, "hello")
	w.close()
	var got tapped
	for _, one := range []*Tap{unused, tap} {
		one.Finish()
		one.CopyTo(&got)
	}
	if got.out.String() != "hello" || exists(TaskDir(p.StateDir, "a")) {
		t.Errorf("the taps have %q; a log exists: %t", got.out.String(), exists(TaskDir(p.StateDir, "a")))
	}
}

func TestStopWithoutLogFile(t *testing.T) {
	p := newTestNode(t)
	p.start(t)
	p.limited(t, "a", Limits{MaxFiles: NoFiles})
	p.stop() // fails the test if the logger returns an error
}
