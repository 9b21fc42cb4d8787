package tasklog

import (
	"strings"
	"testing"
)

type tapped struct{ out, err strings.Builder }

func (t *tapped) Stdout(data []byte) { t.out.Write(data) }
func (t *tapped) Stderr(data []byte) { t.err.Write(data) }
func (t *tapped) Dropped()           { t.out.WriteString("[dropped]") }

// An unread tap blocks neither the task nor the logger, and reports dropped output. It survives a
// logger restart.
func TestTap(t *testing.T) {
	p := newTestNode(t)
	p.start(t)
	w := p.task(t, "a")
	tap, err := OpenTap(t.Context(), p.RunDir, "a")
	if err != nil {
		t.Fatal(err)
	}
	defer tap.Close()
	p.stop()
	p.start(t)
	if err := (&Hold{fds: []int{int(tap.writer.Fd())}}).Await(t.Context(), tapTimeout); err != nil {
		t.Fatal(err)
	}
	p.task(t, "b").print(t, "of another task\n")
	if _, err := w.err.WriteString("prompt> "); err != nil {
		t.Fatal(err)
	}
	w.print(t, "%s", strings.Repeat("x", 2*tapSize))
	p.stop()
	tap.Finish()
	var got tapped
	tap.CopyTo(&got)
	if rest := strings.TrimLeft(got.out.String(), "x"); rest != "[dropped]" || got.out.Len() < tapBacklog/2 || got.err.String() != "prompt> " {
		t.Errorf("stdout has %d bytes and ends with %.40q, stderr has %q", got.out.Len(), rest, got.err.String())
	}
}
