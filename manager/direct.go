package manager

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/raftstore/state"
)

const (
	// electionPatience is how long a call waits for managers that are electing a
	// leader, before its caller is told to ask again: asking would find the
	// leader later.
	electionPatience = time.Second
	// electionPeriod is how often such a call looks; at first more often, since a
	// planned change of leader takes milliseconds.
	electionPeriod = 20 * time.Millisecond
)

// errElecting says that there will be a leader in a moment, or none for long.
var errElecting = call.ErrNoLeader()

// errNoState refuses a stale read, which would show an empty cluster.
var errNoState = fmt.Errorf("this manager has nothing to show: it has no snapshot, and has heard no leader since it started; ask another one: %w", errdefs.ErrFailedPrecondition)

// election is what a manager knows of who leads.
type election interface {
	ID() string
	// IsLeader reports whether this manager acts as the leader.
	IsLeader() bool
	// Leader is the manager that was elected, as far as this one knows.
	Leader() (id, addr string)
	// VerifyLeader returns nil if a quorum confirms that this manager leads.
	VerifyLeader(ctx context.Context) error
	State() *state.State
}

// director finds the way to the manager that leads.
type director struct {
	election election
	inside   *grpc.ClientConn // to what only the leader answers, in this process
	leader   leaderConn
}

// direct names the connection to the manager that answers a call: this one if the
// answer may be stale, or else the leader.
func (d *director) direct(ctx context.Context) (*grpc.ClientConn, error) {
	switch {
	case !call.MayBeStale(ctx):
		return d.await(ctx, nil)
	case d.election.State().Cluster() == nil:
		return nil, errNoState
	}
	return d.inside, nil
}

// successor is a [forward.Successor].
func (d *director) successor(ctx context.Context, failed *grpc.ClientConn) *grpc.ClientConn {
	conn, _ := d.await(ctx, failed) // the call's own error says more
	return conn
}

// await waits a moment for a leader, other than the one that except leads to.
//
// This is the only place that makes calls linearizable: none reaches a handler before a
// quorum has confirmed this manager. That goes for writes too, because one that is refused
// or has nothing to change is answered from the state, like a read.
func (d *director) await(ctx context.Context, except *grpc.ClientConn) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeout(ctx, electionPatience)
	defer cancel()
	for pause := time.Millisecond; ; pause = min(pause*3/2, electionPeriod) {
		switch conn, err := d.route(ctx); {
		case errors.Is(err, errElecting):
		case err != nil:
			return nil, err
		case conn != except && (conn != d.inside || d.election.VerifyLeader(ctx) == nil):
			return conn, nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, errElecting
		}
	}
}

// route names the connection to the manager that leads now. What another manager
// has handed on goes no further: it is asked for again, and that manager will
// know better by then.
func (d *director) route(ctx context.Context) (*grpc.ClientConn, error) {
	if d.election.IsLeader() {
		return d.inside, nil
	}
	addr := d.elsewhere()
	switch {
	case addr == "":
		return nil, errElecting
	case call.IsForwarded(ctx):
		return nil, fmt.Errorf("another manager takes this one for the leader, which it is not: ask again: %w", errdefs.ErrUnavailable)
	}
	return d.leader.to(addr)
}

// elsewhere is the control address of another manager that leads, or empty:
// also while this one has been elected and does not act as the leader yet.
func (d *director) elsewhere() string {
	id, addr := d.election.Leader()
	if id == d.election.ID() {
		return ""
	}
	return addr
}

// leaderPeriod is how often is looked who leads.
const leaderPeriod = 100 * time.Millisecond

// run cuts off the calls that were handed on to a manager which leads no more,
// until ctx is done: one that lost its power or its network says nothing of it,
// and the callers wait. They ask again, and the new leader knows their request ids.
func (d *director) run(ctx context.Context) error {
	look := time.NewTicker(leaderPeriod)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
			if addr := d.elsewhere(); addr != "" || d.election.IsLeader() {
				d.leader.leave(addr)
			}
		}
	}
}

// leaderConn keeps one connection to the manager that leads.
type leaderConn struct {
	dial func(addr string) (*grpc.ClientConn, error)

	mu   sync.Mutex
	addr string
	conn *grpc.ClientConn
}

func (l *leaderConn) to(addr string) (*grpc.ClientConn, error) {
	conn, old, err := l.swap(addr)
	if old != nil {
		// Calls under way go to a manager that no longer leads; they fail, and
		// their callers ask again. Closing may take seconds when that manager is
		// gone, so no call waits for it.
		go old.Close()
	}
	return conn, err
}

// leave closes the connection unless it is to addr.
func (l *leaderConn) leave(addr string) {
	l.mu.Lock()
	old := l.conn
	if old == nil || l.addr == addr {
		l.mu.Unlock()
		return
	}
	l.conn, l.addr = nil, ""
	l.mu.Unlock()
	// Closing may take seconds when that manager is gone.
	go old.Close()
}

// swap returns the connection to addr, and the one that it took the place of.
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
