package raftstore

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore/transport"
)

// Raft keeps poolSize connections to each member open and waits rpcTimeout for a response.
// Heartbeats have their own connection and do not queue behind entries.
const (
	poolSize   = 3
	rpcTimeout = 10 * time.Second
)

// reconnectPollInterval is the polling interval for a failed member.
const reconnectPollInterval = 100 * time.Millisecond

// maxAppend limits the bytes in a message with multiple entries. A lagging member must receive the
// message within rpcTimeout.
const maxAppend = 4 << 20

// observedTransport wraps the raft transport. Heartbeat responses give each follower's last index and last contact,
// which raft does not expose. Incoming heartbeats identify the leader, even while a hung disk keeps raft from reporting
// that leader.
type observedTransport struct {
	Transport
	inbox *transport.Inbox
	raft  atomic.Pointer[raft.Raft] // nil until it has started
	acks  acks
	// campaigns records the pre-votes in both directions.
	campaigns campaigns
	// background counts the calls that raft does not wait for when it shuts down.
	background gate
	// stall suppresses a leader's messages while its disk hangs, so that the others elect a new leader.
	stall *stall
	quiet *quiescence
	// elected is notified when this member, or the sender of a heartbeat, starts a term as the leader.
	elected wait.Signal

	mu       sync.Mutex
	contacts map[raft.ServerID]contact
	leader   leader
}

// contact records a member's last response.
type contact struct {
	at time.Time
	// lastLog is the last index in the member's log.
	lastLog uint64
}

// leader identifies the sender of the heartbeat with the highest term so far.
type leader struct {
	term     uint64
	id, addr string
}

func newObservedTransport(c Config, rc *raft.Config) *observedTransport {
	l := &observedTransport{Transport: c.Transport, contacts: make(map[raft.ServerID]contact), elected: wait.NewSignal()}
	if l.Transport == nil {
		l.Transport = transport.ByID{NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  c.Stream,
			MaxPool: poolSize,
			// No pipelining. A pipeline's reader exits if the member responds with a newer term or
			// rejects entries. Raft's sender then blocks forever on that pipeline: it sends nothing more
			// to the member, and raft cannot shut down.
			MaxRPCsInFlight: 1,
			Timeout:         rpcTimeout,
			Logger:          rc.Logger,
		})}
	}
	if c.WrapTransport != nil {
		l.Transport = c.WrapTransport(l.Transport)
	}
	l.inbox, l.acks.latest = transport.NewInbox(l.Transport.Consumer(), l.fixRequest), make(map[string]ack)
	return l
}

// fixRequest rewrites or responds to requests that raft would handle incorrectly.
func (l *observedTransport) fixRequest(rpc raft.RPC) (raft.RPC, bool) {
	if preVote, ok := rpc.Command.(*raft.RequestPreVoteRequest); ok {
		l.campaigns.record(preVote.Term)
	}
	if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok { // a transport may have no separate path for heartbeats
		l.follow(a)
	}
	if r := l.raft.Load(); r != nil {
		rpc = transport.Vouch(rpc, r.GetConfiguration().Configuration().Servers, r.LastIndex())
		return transport.Trim(rpc, r.CurrentTerm(), r.AppliedIndex())
	}
	return rpc, true
}

// pending reports whether the entry at that index has yet to be applied.
func (l *observedTransport) pending(index uint64) bool {
	r := l.raft.Load()
	return r != nil && index > r.AppliedIndex()
}

// onlyVoter reports whether the cluster has a single voter, and that voter is the leader.
func (l *observedTransport) onlyVoter() bool {
	r := l.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return false
	}
	servers := slices.Clone(r.GetConfiguration().Configuration().Servers)
	return len(slices.DeleteFunc(servers, func(s raft.Server) bool { return s.Suffrage != raft.Voter })) == 1
}

// Consumer implements raft.Transport.
func (l *observedTransport) Consumer() <-chan raft.RPC { return l.inbox.Requests() }

// Close implements raft.WithClose.
func (l *observedTransport) Close() error {
	l.inbox.Close()
	return l.Transport.Close()
}

// AppendEntries implements raft.Transport.
func (l *observedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	l.quiet.delay(id, args)
	if l.stall.mustStepDown() {
		return errStalled
	}
	if fit := prefixWithin(args.Entries, maxAppend); len(fit) < len(args.Entries) {
		// After the call, raft treats args.Entries as sent, and sends the remaining entries next.
		args.Entries = fit
	}
	err := l.send(id, target, args, resp)
	if err != nil && !isHeartbeat(args) {
		l.awaitReconnect(id, args.Term)
	}
	return err
}

func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && len(args.Entries) == 0
}

// send sends entries or a heartbeat, and records the response.
func (l *observedTransport) send(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := ack{args.Term, l.acks.reads.Load()}
	start := time.Now()
	err := l.Transport.AppendEntries(id, target, args, resp)
	l.quiet.record(id, args, err == nil && resp.Success, time.Since(start))
	if err == nil {
		if resp.Success {
			l.acks.record(string(id), sent)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.contacts[id] = contact{at: time.Now(), lastLog: resp.LastLog}
	}
	return err
}

// awaitReconnect waits until a failed member responds to a heartbeat again, the member is removed, or the
// term ends. Raft doubles its backoff with each replication failure, up to ten seconds, and a recovered
// member would not contribute to the quorum until the backoff expires. Because AppendEntries blocks here,
// raft sees only one failure per outage.
func (l *observedTransport) awaitReconnect(id raft.ServerID, term uint64) {
	failed, r := time.Now(), l.raft.Load()
	isMember := func() bool {
		return slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
	}
	for r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && isMember() && !l.contact(string(id)).at.After(failed) {
		<-time.After(reconnectPollInterval)
	}
}

// prefixWithin returns the longest prefix of entries that fits in limit bytes, but at least one entry.
func prefixWithin(entries []*raft.Log, limit int) []*raft.Log {
	for i, e := range entries {
		if limit -= sizeOf(e); limit < 0 && i > 0 {
			return entries[:i]
		}
	}
	return entries
}

// SetHeartbeatHandler implements raft.Transport. Most heartbeats go directly to the handle callback, which runs outside
// raft's main loop. A heartbeat that changes this member's term or role goes through the request queue instead, so that
// the main loop makes the change. If the change were made outside the main loop, a deposed leader would keep writing
// entries under its successor's term, and would later apply its own entries in place of the successor's entries.
func (l *observedTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	l.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
			l.follow(a)
			if r := l.raft.Load(); r == nil || r.State() != raft.Follower || r.CurrentTerm() < a.Term {
				l.inbox.Put(rpc)
				return
			}
		}
		handle(rpc)
	})
}

func (l *observedTransport) follow(a *raft.AppendEntriesRequest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.Term > l.leader.term {
		l.leader = leader{a.Term, string(a.ID), string(l.DecodePeer(a.Addr))}
		l.elected.Notify()
	}
}

// leaderAfter returns the known leader, and reports whether that leader's term is later than the given term.
func (l *observedTransport) leaderAfter(after uint64) (id, addr string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader.id, l.leader.addr, l.leader.term > after
}

// AppendEntriesPipeline implements raft.Transport. Pipelines are disabled; see newObservedTransport. A pipeline would
// also bypass the check in AppendEntries that stops a leader from sending while its disk hangs.
func (*observedTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// RequestPreVote implements raft.WithPreVote.
func (l *observedTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	l.campaigns.record(args.Term)
	return l.Transport.RequestPreVote(id, target, args, resp)
}

// TimeoutNow implements raft.Transport. It requests that a member take over leadership. On shutdown, raft does
// not wait for this call to return, so the store waits for it instead.
func (l *observedTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if !l.background.enter() {
		return errors.New("the store is closed")
	}
	defer l.background.leave()
	return l.Transport.TimeoutNow(id, target, args, resp)
}

func (l *observedTransport) contact(id string) contact {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.contacts[raft.ServerID(id)]
}

func (l *observedTransport) deleteContact(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.contacts, raft.ServerID(id))
}
