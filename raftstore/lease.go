package raftstore

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/singleflight"

	"github.com/muster/muster/internal/clustersize"
	"github.com/muster/muster/raftstore/state"
)

const (
	// slowHeartbeat is how long raft waits for a heartbeat's response while the lease is extended. Together with the
	// heartbeat interval, it must be well below the leader lease.
	slowHeartbeat = 25 * time.Millisecond
	// leaseDelays is the extension of the leader lease, in leader delays. A heartbeat can be delayed on the leader, on
	// the member, and again on the leader.
	leaseDelays = 3
)

// leaderDelay returns the [clustersize.LeaderDelay] of the current state.
func (f *FSM) leaderDelay() time.Duration { return clustersize.LeaderDelay(state.NodeCount(f.State())) }

// leaseExtension keeps the leader of a large cluster from stepping down while its members respond slowly. Raft's own
// lease cannot be changed while raft runs.
type leaseExtension struct {
	delay func() time.Duration
	// flights has at most one heartbeat per member, because a second one would need another connection.
	flights singleflight.Group

	mu    sync.Mutex
	term  uint64
	began time.Time // of the first heartbeat in term
}

// covers reports whether a member's silence since its last response is within the extension.
func (e *leaseExtension) covers(term uint64, heard time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if term > e.term {
		e.term, e.began = term, time.Now()
	}
	return min(time.Since(heard), time.Since(e.began)) < leaseDelays*e.delay()
}

// heartbeat sends a heartbeat. If the response is slow but within the lease extension, heartbeat reports success without
// waiting for it. That only renews raft's lease: reads, commits and quorum checks count actual responses.
func (l *observedTransport) heartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !l.lease.covers(args.Term, l.contact(string(id)).at) {
		return l.send(id, target, args, resp)
	}
	request := *args
	flight := l.lease.flights.DoChan(fmt.Sprint(id, " ", args.Term), func() (any, error) {
		var response raft.AppendEntriesResponse
		if !l.background.enter() {
			return response, raft.ErrTransportShutdown
		}
		defer l.background.leave()
		err := l.send(id, target, &request, &response)
		return response, err
	})
	select {
	case result := <-flight:
		*resp, _ = result.Val.(raft.AppendEntriesResponse)
		return result.Err
	case <-time.After(slowHeartbeat):
		*resp = raft.AppendEntriesResponse{Term: args.Term, Success: true}
		return nil
	}
}
