package cluster

import (
	"errors"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
)

// raftConfig configures raft with the node's simulated disk, network and clock.
func (l *daemonRun) raftConfig() raftstore.Config {
	cfg := l.of.cluster.cfg
	// History is read from the log, so the whole log is kept unless a test configures otherwise.
	c := raftstore.Config{SnapshotThreshold: 1 << 30, TrailingLogs: 1 << 30, LogBytes: cfg.LogBytes, Multiplier: cfg.RaftMultiplier}
	if cfg.Faults {
		c.Now, c.BeforeSubscribe = l.of.Faults.now, l.of.Faults.delayStart
		c.WrapLog = func(s raft.LogStore) raft.LogStore { return faultyLog{s, l} }
		c.WrapStable = func(s raft.StableStore) raft.StableStore { return faultyStable{s, l} }
		c.WrapTransport = func(t raftstore.Transport) raftstore.Transport { return faultyTransport{t, l} }
	}
	return c
}

// awaitDisk blocks for the duration of a simulated disk write. It returns the fault condition that applies to
// the write.
func (l *daemonRun) awaitDisk() Condition {
	for {
		c, changed := l.of.Faults.get()
		if !c.DiskStalls {
			time.Sleep(c.DiskDelay + untilScheduled(c.Timeslice))
			return c
		}
		select {
		case <-changed:
		case <-l.host.dead:
			return Condition{DiskFails: true}
		}
	}
}

type faultyLog struct {
	raft.LogStore
	run *daemonRun
}

func (s faultyLog) write(do func() error) error {
	if s.run.awaitDisk().DiskFails {
		return syscall.ENOSPC
	}
	s.run.of.Faults.writing.Lock()
	defer s.run.of.Faults.writing.Unlock()
	return do()
}

// StoreLog implements raft.LogStore.
func (s faultyLog) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (s faultyLog) StoreLogs(entries []*raft.Log) error {
	return s.write(func() error { return s.LogStore.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore.
func (s faultyLog) DeleteRange(first, last uint64) error {
	return s.write(func() error { return s.LogStore.DeleteRange(first, last) })
}

// faultyStable is a stable store that can be slow or stall. It never returns an error, because raft would then exit the
// process.
type faultyStable struct {
	raft.StableStore
	run *daemonRun
}

// Set implements raft.StableStore.
func (s faultyStable) Set(key, value []byte) error {
	s.run.awaitDisk()
	return s.StableStore.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (s faultyStable) SetUint64(key []byte, value uint64) error {
	s.run.awaitDisk()
	return s.StableStore.SetUint64(key, value)
}

// faultyTransport drops and duplicates whole requests, because TCP would hide such faults at the
// packet level.
type faultyTransport struct {
	raftstore.Transport
	run *daemonRun
}

var errLost = errors.New("the message was lost")

// chance returns a number from 0 to 1.
func (f *Faults) chance() float64 {
	c := f.node.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rand.Float64()
}

// deliver sends a request, unless it is randomly dropped. It may also call duplicate, if that is not
// nil, to send the request again.
func (t faultyTransport) deliver(send, duplicate func() error) error {
	c, _ := t.run.of.Faults.get()
	chance := t.run.of.Faults.chance
	if duplicate != nil && chance() < c.Duplication {
		time.AfterFunc(time.Duration(chance()*float64(time.Second)), func() { _ = duplicate() })
	}
	switch lot := chance(); {
	case lot < c.Loss/2:
		return errLost
	case lot < c.Loss:
		return errors.Join(send(), errLost)
	}
	return send()
}

// AppendEntries implements raft.Transport.
func (t faultyTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.run.of.cluster.Invariants.sent(args)
	again := *args // raft reuses args
	again.Entries = slices.Clone(args.Entries)
	return t.deliver(
		func() error { return t.Transport.AppendEntries(id, to, args, resp) },
		func() error { return t.Transport.AppendEntries(id, to, &again, new(raft.AppendEntriesResponse)) })
}

// RequestVote implements raft.Transport.
func (t faultyTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.deliver(
		func() error { return t.Transport.RequestVote(id, to, args, resp) },
		func() error { return t.Transport.RequestVote(id, to, args, new(raft.RequestVoteResponse)) })
}

// InstallSnapshot implements raft.Transport.
func (t faultyTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.deliver(func() error { return t.Transport.InstallSnapshot(id, to, args, resp, data) }, nil)
	if resp.Success {
		t.run.of.cluster.Invariants.Snapshots.Add(1)
	}
	return err
}
