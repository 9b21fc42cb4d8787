package dns

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/ingress/dns/names"
)

// The previous resolver must keep running until its successor has received the entries of both sources: the cluster and
// standalone containers.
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

// A resolver of release 08fe4ff7 ignores Keep. If it received the first update of one source, it would delete the other
// source's entries.
func TestResolverWithoutKeepGetsNoUpdate(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := listen(t.Context(), socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	feed := NewFeed(FeedConfig{Socket: socket, Inherited: []names.Source{names.Cluster}})
	if err := feed.Change(&names.Update{Whole: true, Keep: []names.Source{names.Cluster}}); err != nil {
		t.Fatal(err)
	}
	go func() { _ = feed.stream(t.Context()) }()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := write(conn, map[string]int{"format": 1, "pid": 1}); err != nil {
		t.Fatal(err)
	}
	var u names.Update
	if err := read(conn, &u); !errors.Is(err, io.EOF) {
		t.Errorf("the resolver received %+v, %v; want a closed connection", u, err)
	}
}
