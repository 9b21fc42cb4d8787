package tasklog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// limited is like task, with per-task limits.
func (p *testNode) limited(t *testing.T, id string, l Limits) *writers {
	t.Helper()
	hold, err := PipesOf(p.RunDir, id, false).Create(l)
	if err != nil {
		t.Fatal(err)
	}
	defer hold.Close()
	if err := hold.Await(t.Context(), 10*time.Second); err != nil {
		t.Fatal(err)
	}
	return p.open(t, id)
}

// TestLimits checks that per-task limits apply and survive a logger restart, and that other tasks
// get the defaults.
func TestLimits(t *testing.T) {
	p := newTestNode(t)
	p.MaxSize, p.MaxFiles = 4096, 4
	p.start(t)
	tasks := map[string]struct {
		w    *writers
		want int // files
	}{
		"all":   {p.task(t, "all"), 4},
		"fewer": {p.limited(t, "fewer", Limits{MaxFiles: 1}), 1},
		"large": {p.limited(t, "large", Limits{MaxSize: 1 << 20}), 1},
		"both":  {p.limited(t, "both", Limits{MaxSize: 1000, MaxFiles: 7}), 7},
	}
	print := func() {
		for _, task := range tasks {
			for i := range 250 { // 56 bytes each
				task.w.print(t, "line number %03d\n", i)
			}
		}
	}
	print()
	p.stop()
	p.start(t)
	print()
	for id, task := range tasks {
		task.w.close()
		if got := p.read(t, id, all()); !strings.HasSuffix(got, "line number 249\n") {
			t.Errorf("%s: the last line is missing", id)
		}
		if numbers, err := files(TaskDir(p.StateDir, id)); err != nil || len(numbers) != task.want {
			t.Errorf("%s: files %v, %v, want %d", id, numbers, err, task.want)
		}
		if err := RemovePipes(p.RunDir, id); err != nil {
			t.Error(err)
		}
	}
	if left, err := os.ReadDir(PipeDir(p.RunDir)); err != nil || len(left) > 0 {
		t.Errorf("leftover files in the pipe directory: %v, %v", left, err)
	}
}

// TestUnreadableLimitsFile checks that a task with an unreadable limits file is still logged.
func TestUnreadableLimitsFile(t *testing.T) {
	p := newTestNode(t)
	if err := os.MkdirAll(PipeDir(p.RunDir), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(PipeDir(p.RunDir), "t1"+limitsExt), []byte("many"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.start(t)
	w := p.task(t, "t1")
	w.print(t, "one\n")
	w.close()
	if got := p.read(t, "t1", all()); got != "one\n" {
		t.Errorf("logs = %q", got)
	}
}

// TestDiscardedOutputNeedsNoLogger checks that discarded output needs no pipes and no logger.
func TestDiscardedOutputNeedsNoLogger(t *testing.T) {
	for _, tty := range []bool{false, true} {
		hold, err := Nowhere(tty, true).Create(Limits{MaxFiles: 1})
		if err != nil || hold.Await(t.Context(), time.Nanosecond) != nil {
			t.Errorf("terminal %t: %v", tty, err)
		}
	}
}
