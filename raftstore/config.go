package raftstore

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/seal"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/spec"
)

// Config configures a member of the store. ID and either Stream or Transport are required; all
// other fields are optional.
type Config struct {
	// ID identifies this member. It is the node ID and must never change.
	ID string
	// Dir is the directory for the log and snapshots. If Dir is empty, the log and snapshots are kept in memory.
	Dir string
	// Keys encrypt the files in Dir; nil leaves them in clear text.
	Keys *seal.Keyring
	// Memory is used when Dir is empty, and is created if nil. Its contents outlive the store, for
	// restart tests.
	Memory *Memory
	// Recovered, when set, is the result of a preceding [Recover]. It avoids reading the snapshot
	// again.
	Recovered *Recovered

	// Stream carries raft traffic between members. Its address is the advertised address. See package
	// transport.
	Stream raft.StreamLayer
	// Transport is used instead of Stream when set: for tests.
	Transport Transport

	Log *slog.Logger // nothing is logged when nil
	// Audit, when set, receives the audit records of each applied entry, including entries replayed after a restart. It
	// must not block or modify the records.
	Audit func([]*auditpb.Record)

	// Multiplier scales the default HeartbeatTimeout and the time limit of a log write; 1 when 0.
	Multiplier uint
	// HeartbeatTimeout is how long a follower waits for its leader before it starts an election; Multiplier seconds
	// when 0. It is also the shortest election timeout.
	HeartbeatTimeout time.Duration
	// LeaderLease is how long a leader remains leader without contact with a quorum. HeartbeatTimeout is its default
	// and its maximum.
	LeaderLease time.Duration
	// Listening is never called.
	//
	// Deprecated: Set Multiplier to give overloaded members more time.
	Listening func(addr string) bool

	// SnapshotThreshold is the number of entries that triggers a snapshot, unless the cluster spec
	// overrides it; spec.DefaultSnapshotInterval when 0.
	SnapshotThreshold uint64
	// SnapshotInterval is how often the threshold is checked; 2 min when 0.
	SnapshotInterval time.Duration
	// TrailingLogs is the number of entries retained after a snapshot for slow followers; 10240 when
	// 0.
	TrailingLogs uint64
	// LogBytes limits the bytes of entries retained after a snapshot; 64 MiB when 0. A new snapshot
	// is taken as soon as the log has grown by LogBytes or by the size of the last snapshot,
	// whichever is larger.
	LogBytes int

	// WrapLog and WrapStable, when set, wrap the log store and the stable store (vote and term), for
	// fault injection in tests.
	WrapLog    func(raft.LogStore) raft.LogStore
	WrapStable func(raft.StableStore) raft.StableStore
	// WrapTransport wraps the transport in the same way.
	WrapTransport func(Transport) Transport
	// BeforeSubscribe, when set, is called at the start of every subscription. Each control loop on
	// the leader starts by subscribing, so tests use it to delay these loops and simulate a busy CPU.
	BeforeSubscribe func()
	// Now is the clock that timestamps commands; the system clock when nil.
	Now func() time.Time
}

// Transport is a raft transport that can be closed and supports pre-votes, which prevent disruptive elections. Both of
// raft's own transports implement this interface.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// raftConfig returns raft's configuration; raft sends leadership changes to the notify channel.
func (c *Config) raftConfig(notify chan<- bool) (*raft.Config, error) {
	if c.ID == "" {
		return nil, errors.New("the store requires a member id")
	}
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.ID)
	rc.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, c.scale(time.Second))
	rc.ElectionTimeout = rc.HeartbeatTimeout
	rc.LeaderLeaseTimeout = cmp.Or(c.LeaderLease, rc.HeartbeatTimeout)
	rc.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, spec.DefaultSnapshotInterval)
	rc.SnapshotInterval = cmp.Or(c.SnapshotInterval, rc.SnapshotInterval)
	rc.TrailingLogs = cmp.Or(c.TrailingLogs, rc.TrailingLogs)
	rc.NotifyCh = notify
	// A removed member remains an idle follower until its daemon closes the store. The daemon does so when it detects
	// that the node is no longer a manager.
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	rc.Logger = raftLogger(c.log())
	return rc, nil
}

// scale applies the multiplier to a default timeout.
func (c *Config) scale(d time.Duration) time.Duration { return d * time.Duration(max(c.Multiplier, 1)) }

func (c *Config) log() *slog.Logger {
	if c.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return c.Log
}

func (c *Config) clock() func() time.Time {
	if c.Now == nil {
		return time.Now
	}
	return c.Now
}
