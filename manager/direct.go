package manager

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/raftstore/state"
)

const (
	// electionWait is how long a call waits for a leader election before it fails with a retryable error. A waiting
	// call reaches the new leader sooner than a call that the client has to retry.
	electionWait = time.Second
	// electionPeriod is the maximum polling interval while a call waits for a leader. Polling starts faster, because a
	// planned leadership transfer takes milliseconds.
	electionPeriod = 20 * time.Millisecond
)

// errElecting indicates that there is currently no leader. The condition may be brief or may last a long time.
var errElecting = call.ErrNoLeader()

// errNoState rejects a stale read that would show an empty cluster.
var errNoState = fmt.Errorf("this manager has no cluster state: it has no snapshot, and has had no contact with a leader since it started; try another manager: %w", errdefs.ErrFailedPrecondition)

// election is a manager's view of the leadership.
type election interface {
	ID() string
	// IsLeader reports whether this manager acts as the leader.
	IsLeader() bool
	// Leader returns the elected manager, as seen by this one.
	Leader() (id, addr string)
	// Elected is notified when a leader starts a term.
	Elected() <-chan struct{}
	// VerifyLeader returns nil if a quorum confirms that this manager is the leader.
	VerifyLeader(ctx context.Context) error
	State() *state.State
}

// director routes calls to the leader.
type director struct {
	election election
	inside   *grpc.ClientConn // to the leader-only services in this process
	leader   leaderConn
	slack    time.Duration // see Config.LinkSlack
}

// direct returns the connection to the manager that should handle a call: this manager if a stale
// response is allowed, otherwise the leader.
func (d *director) direct(ctx context.Context) (*grpc.ClientConn, error) {
	switch {
	case !call.MayBeStale(ctx):
		return d.await(ctx, nil)
	case d.election.State().Cluster() == nil:
		return nil, errNoState
	}
	return d.inside, nil
}

// successor implements [forward.Successor].
func (d *director) successor(ctx context.Context, failed *grpc.ClientConn) *grpc.ClientConn {
	conn, _ := d.await(ctx, failed) // ignore the error: the failed call's own error is more informative
	return conn
}

// await waits briefly for a leader and returns the connection to it. It never returns the connection in the "except"
// argument.
//
// This is the only place that makes calls linearizable: no call reaches a handler before a quorum has confirmed that
// this manager is the leader. Writes need this confirmation too: a rejected or no-op write gets its response from the
// local state, like a read.
func (d *director) await(ctx context.Context, except *grpc.ClientConn) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeout(ctx, electionWait+d.slack)
	defer cancel()
	delays := wait.Exact(time.Millisecond, electionPeriod).WithFactor(1.5)
	for {
		switch conn, err := d.route(ctx); {
		case errors.Is(err, errElecting):
		case err != nil:
			return nil, err
		case conn != except && (conn != d.inside || d.election.VerifyLeader(ctx) == nil):
			return conn, nil
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return nil, errElecting
		}
	}
}

// route returns the connection to the current leader. A call that another manager forwarded is not
// forwarded again. Such a call fails with a retryable error instead. By the time of the retry, the
// forwarding manager will have found the new leader.
func (d *director) route(ctx context.Context) (*grpc.ClientConn, error) {
	if d.election.IsLeader() {
		return d.inside, nil
	}
	addr := d.remoteLeaderAddr()
	switch {
	case addr == "":
		return nil, errElecting
	case call.IsForwarded(ctx):
		return nil, fmt.Errorf("the request was forwarded to a manager that is not the leader; retry: %w", errdefs.ErrUnavailable)
	}
	return d.leader.to(addr)
}

// remoteLeaderAddr returns the leader's control address if another manager is the leader, or "". It also
// returns "" while this manager is elected but not yet acting as the leader.
func (d *director) remoteLeaderAddr() string {
	id, addr := d.election.Leader()
	if id == d.election.ID() {
		return ""
	}
	return addr
}

// leaderPeriod is the interval for checking which manager is the leader, until one is known. A leader that has handed
// over its leadership can complete its last calls before the first check.
const leaderPeriod = 50 * time.Millisecond

// run aborts calls that were forwarded to a former leader, until ctx is done. A leader that loses power or its
// network does not close its connections, so the callers would hang. After the abort, the callers retry, and the new
// leader recognizes the request IDs.
func (d *director) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.leader.opened: // the leader may have changed since its address was looked up
		case <-d.election.Elected():
		}
		for wait.Sleep(ctx, leaderPeriod) {
			if addr := d.remoteLeaderAddr(); addr != "" || d.election.IsLeader() {
				d.leader.closeUnless(addr)
				break
			}
		}
	}
}

// leaderConn maintains one connection to the leader.
type leaderConn struct {
	dial   func(addr string) (*grpc.ClientConn, error)
	opened wait.Signal

	mu   sync.Mutex
	addr string
	conn *grpc.ClientConn
}

func (l *leaderConn) to(addr string) (*grpc.ClientConn, error) {
	conn, old, err := l.swap(addr)
	if old != nil {
		// The calls in flight on the old connection go to a former leader. Closing the connection fails those calls,
		// and the callers retry. Close in the background, because closing may take seconds if the former leader is
		// gone.
		go old.Close()
	}
	return conn, err
}

// closeUnless closes the connection, unless its target is addr.
func (l *leaderConn) closeUnless(addr string) {
	l.mu.Lock()
	old := l.conn
	if old == nil || l.addr == addr {
		l.mu.Unlock()
		return
	}
	l.conn, l.addr = nil, ""
	l.mu.Unlock()
	// Close in the background, because closing may take seconds if the former leader is gone.
	go old.Close()
}

// swap returns the connection to addr, and the connection that it replaced.
func (l *leaderConn) swap(addr string) (conn, old *grpc.ClientConn, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil && l.addr == addr {
		return l.conn, nil, nil
	}
	conn, err = l.dial(addr)
	if err != nil {
		return nil, nil, fmt.Errorf("connect to the leader at %s: %w", addr, err)
	}
	old = l.conn
	l.addr, l.conn = addr, conn
	l.opened.Notify()
	return conn, old, nil
}

func (l *leaderConn) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil {
		return nil
	}
	return l.conn.Close()
}
