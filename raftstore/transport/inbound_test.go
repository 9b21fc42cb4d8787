package transport_test

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/raftstore/transport"
)

// TestStalledSnapshotTimesOut checks that a stalled snapshot times out. Raft reads a
// snapshot in its main loop, which also handles votes. Between requests a connection may be idle
// indefinitely.
func TestStalledSnapshotTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{listeners: make(map[string]*bufconn.Listener), conns: make(map[string][]net.Conn)}
		a := n.start(t, "a")
		if err := a.Bootstrap(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := a.AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		b := transport.ByID{NetworkTransport: raft.NewNetworkTransport(n.layer("b:2377"), 1, time.Hour, io.Discard)}
		defer b.Close()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b")}
		query := func() error {
			return b.RequestPreVote("a", "a:2377", &raft.RequestPreVoteRequest{RPCHeader: header}, &raft.RequestPreVoteResponse{})
		}
		for range 2 {
			if err := query(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}

		body, sender := io.Pipe()
		defer sender.Close()
		thaw := time.AfterFunc(time.Minute, func() { _ = sender.Close() }) // otherwise a failing test would hang
		defer thaw.Stop()
		go func() {
			request := &raft.InstallSnapshotRequest{RPCHeader: header, SnapshotVersion: raft.SnapshotVersionMax, Size: 1 << 20}
			_ = b.InstallSnapshot("a", "a:2377", request, &raft.InstallSnapshotResponse{}, body)
		}()
		synctest.Wait()
		start := time.Now()
		if err := query(); err != nil || time.Since(start) > 6*time.Second {
			t.Errorf("the vote request returned after %s: %v", time.Since(start), err)
		}
	})
}
