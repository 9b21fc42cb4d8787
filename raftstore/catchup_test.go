package raftstore_test

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// lossyTransport drops the response to the first entries that follow a snapshot.
type lossyTransport struct {
	raftstore.Transport
	snapshots atomic.Int64
	victim    atomic.Value // a raft.ServerID
}

func (t *lossyTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	time.Sleep(time.Second)
	err := t.Transport.InstallSnapshot(id, to, args, resp, data)
	if err == nil && t.snapshots.Add(1) == 1 {
		t.victim.Store(id)
	}
	return err
}

func (t *lossyTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := t.Transport.AppendEntries(id, to, args, resp)
	if len(args.Entries) > 0 && t.victim.CompareAndSwap(id, raft.ServerID("")) {
		return errors.New("the answer was lost")
	}
	return err
}

func TestResponseLostAfterSnapshot(t *testing.T) {
	run(t, 3, func(b *bubble) {
		for _, m := range b.members {
			m.stop()
			m.config.SnapshotThreshold, m.config.SnapshotInterval, m.config.TrailingLogs = 10, time.Second, 2
			m.config.WrapTransport = func(t raftstore.Transport) raftstore.Transport { return &lossyTransport{Transport: t} }
			m.start()
		}
		heal(b.members[:2])
		l, behind := leader(b, b.members), b.members[2]
		for i := range 10 {
			propose(b, l, node(fmt.Sprint("n", i)))
		}
		time.Sleep(3 * time.Second) // a snapshot is taken
		heal(b.members)
		eventually(b, "snapshot on the follower", func() bool { return has(behind, "n9") })
		propose(b, l, node("next"))
		eventually(b, "entry after the snapshot", func() bool { return has(behind, "next") })
	})
}

func TestSlowFollowerEntriesDecideWhetherASnapshotIsSent(t *testing.T) {
	for entries, wantSnapshot := range map[uint64]bool{2: true, 100: false} {
		run(t, 3, func(b *bubble) {
			transports := make(map[*member]*lossyTransport)
			for _, m := range b.members {
				m.stop()
				m.config.WrapTransport = func(t raftstore.Transport) raftstore.Transport {
					transports[m] = &lossyTransport{Transport: t}
					return transports[m]
				}
				m.start()
			}
			heal(b.members[:2])
			l := leader(b, b.members)
			settings := &clusterpb.ClusterSpec{SnapshotInterval: new(uint64(5)), SlowFollowerEntries: entries}
			propose(b, l, state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Newest, Spec: settings}))
			addNodes(b.T, l, "n", 20)
			heal(b.members)
			eventually(b, "the follower catches up", func() bool { return has(b.members[2], "n19") })
			if sent := transports[l].snapshots.Load() > 0; sent != wantSnapshot {
				b.Errorf("with %d retained entries: snapshot sent %t", entries, sent)
			}
		})
	}
}

func TestFollowerCatchesUpQuicklyAfterLongOutage(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, away := b.members[0], b.members[2]
		isolate(away, b.members)
		propose(b, l, node("missed"))
		time.Sleep(12 * time.Second) // raft's backoff would be ten seconds by now
		heal(b.members)
		time.Sleep(time.Second)
		if !has(away, "missed") {
			b.Error("the follower has not caught up")
		}
	})
}
