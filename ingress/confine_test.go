package ingress

import (
	"strings"
	"testing"
)

// TestDriftCheckKeepsNewTaskConfined runs a drift check after a task is attached, but before the desired state lists
// the task. The task must stay confined.
func TestDriftCheckKeepsNewTaskConfined(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	p := l.nodes[0].plane
	before := p.Repairs()
	vault := l.task(0, "vault", "vault")
	if lines, err := p.Diff(t.Context()); err != nil || len(lines) > 0 {
		t.Errorf("Diff = %q (%v), want no drift", lines, err)
	}
	if err := p.apply(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	if out := l.in(l.nodes[0].netns, "nft", "list", "set", "ip", "muster", "confined"); !strings.Contains(out, in(vault, "vault")[0].String()) {
		t.Errorf("the task is not in the confined set: %s", out)
	}
	if n := p.Repairs() - before; n > 0 {
		t.Errorf("%d repairs without drift, want 0", n)
	}
}
