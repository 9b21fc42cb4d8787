package dns

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/muster/muster/ingress/dns/names"
)

// The previous resolver must keep serving a source until its successor has that source's entries.
func TestSuccessorWaitsForInheritedSources(t *testing.T) {
	n := newNode(t)
	pid := n.resolver().Process.Pid
	n.feed.mu.Lock()
	n.feed.inherited = []names.Source{names.Cluster, names.Standalone}
	n.feed.mu.Unlock()
	n.change(names.Update{Index: 1, Whole: true, Keep: []names.Source{names.Cluster}})
	early, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := n.feed.Succeed(early, pid); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without the cluster's entries: got %v, want a timeout", err)
	}
	n.change(names.Update{Index: 2, Whole: true, Keep: []names.Source{names.Standalone}})
	late, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n.feed.Succeed(late, pid); err != nil {
		t.Error(err)
	}
}
