package nodes

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
)

// TestDaemon runs the real daemon on a node, in no cluster.
func TestDaemon(t *testing.T) {
	needs.Runtime(t, "muster")
	r := New(t, 1)
	n := r.Nodes[0]
	n.Start()
	if out := n.MustMuster("version"); !strings.Contains(out, "Daemon:") {
		t.Errorf("version printed %q, want a Daemon section", out)
	}
	r.Eventually("containerd to run", 10*time.Second, func() error {
		_, err := n.Process("containerd")
		return err
	})
	n.KillContainerd()
	r.Eventually("containerd to run again", 10*time.Second, func() error {
		_, err := n.Process("containerd")
		return err
	})
	n.KillDaemon()
	if res := n.Muster("version"); res.Exit == 0 || !strings.Contains(res.Stderr, n.Socket()) {
		t.Errorf("version without a daemon: %+v, want an error that names the socket", res)
	}
	n.Start()
	n.Stop()
	n.Start()
	n.Kill()
	if left := n.Leftovers(); len(left) > 0 {
		t.Errorf("resources remain after the node was killed: %s", left)
	}
	n.Start()
}
