package dispatcher

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/proto/call"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// registerTimeout limits how long a worker may take to register, and how long the leader may take to store the
// registration. It also limits the wait for other writes: status updates, graceful disconnects and marking nodes down.
const registerTimeout = 5 * time.Second

// Config configures a Server. Store, Leader and Log are required.
type Config struct {
	Store Store
	// Leader returns the control address (HOST:PORT) of the current leader, or "" if it is unknown.
	Leader func() string
	// Self is the ID of this manager's own node, which the server never marks down.
	Self string
	// LastLeader returns when this manager last had contact with a leader, or was the leader, before
	// the current term. It returns the zero time if neither has happened since the manager started.
	LastLeader func() time.Time
	// LastQuorum returns when this manager, as the leader, last had contact with a quorum.
	LastQuorum func() time.Time
	Log        *slog.Logger
}

// Server is the dispatcher of one manager.
type Server struct {
	dispatchpb.UnimplementedDispatcherServiceServer

	cfg Config

	mu   sync.Mutex
	term *term // nil unless this manager is the leader
}

// New returns a Server that redirects until Lead is called.
func New(cfg Config) *Server { return &Server{cfg: cfg} }

// Lead serves node sessions until ctx is done, which signals the loss of leadership. Call it after the raft barrier:
// State must contain everything that earlier leaders committed. After ctx is canceled, Lead waits for all sessions to
// close and returns nil.
func (s *Server) Lead(ctx context.Context) error {
	changes := s.cfg.Store.Subscribe() // subscribe before the term reads its first state
	defer changes.Close()
	g, ctx := errgroup.WithContext(ctx)
	t := newTerm(ctx, s.cfg)

	g.Go(func() error { return t.planLoop(ctx, changes) })
	g.Go(func() error { return t.broadcastLoop(ctx) })
	g.Go(func() error { return t.bulkLoop(ctx) })
	g.Go(func() error { return t.lowWaterLoop(ctx) })
	g.Go(func() error { return t.leaseLoop(ctx) })
	g.Go(func() error { return t.statusLoop(ctx) })

	s.mu.Lock()
	s.term = t
	s.mu.Unlock()
	err := g.Wait()
	s.mu.Lock()
	s.term = nil
	s.mu.Unlock()
	t.close() // close before waiting, because a session may have just obtained the term
	t.sessions.Wait()
	return err
}

func (s *Server) leading() *term {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.term
}

// Suspect takes a hint from gossip that a node may be lost. It never marks the node down. The
// leader probes the node, or shortens the timeout if the node's stream is broken.
func (s *Server) Suspect(nodeID string) {
	if t := s.leading(); t != nil {
		t.nodes.suspect(nodeID)
	}
}

// SubscribeLogs passes a log subscription to a node's session. It returns Unavailable if the node
// is not connected or this manager is not the leader.
func (s *Server) SubscribeLogs(nodeID string, sub *dispatchpb.LogSubscription) error {
	if t := s.leading(); t != nil {
		if sess, _ := t.nodes.session(nodeID); sess != nil {
			sess.post(func(o *outbox) { o.logs = append(o.logs, sub) })
			return nil
		}
	}
	return fmt.Errorf("node %s is not connected: %w", nodeID, errdefs.ErrUnavailable)
}

// Connected reports whether the node has a session with this manager.
func (s *Server) Connected(nodeID string) bool {
	t := s.leading()
	if t == nil {
		return false
	}
	sess, _ := t.nodes.session(nodeID)
	return sess != nil
}

// Contact returns when this manager last received a message from a node, and when the node's last silence ended; see
// [lease.Table.Contact]. Both are the zero time unless this manager is the leader.
func (s *Server) Contact(nodeID string) (last, resumed time.Time) {
	t := s.leading()
	if t == nil {
		return time.Time{}, time.Time{}
	}
	return t.nodes.contact(nodeID)
}

// Load returns the number of sessions and the number of task and node statuses waiting to be
// proposed. Both are 0 unless this manager is the leader.
func (s *Server) Load() (sessions, statuses int) {
	t := s.leading()
	if t == nil {
		return 0, 0
	}
	return t.nodes.len(), t.statuses.len()
}

// Session implements the Session RPC; see dispatch.proto.
func (s *Server) Session(stream grpc.BidiStreamingServer[dispatchpb.SessionRequest, dispatchpb.SessionResponse]) error {
	nodeID, err := call.Node(stream.Context())
	if err != nil {
		return fmt.Errorf("identify node: %w", err)
	}
	t := s.leading()
	if t == nil || !t.enter() {
		return stream.Send(redirect(s.cfg.Leader()))
	}
	defer t.sessions.Done()
	return t.serve(stream, nodeID)
}

func redirect(leader string) *dispatchpb.SessionResponse {
	return &dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Redirect{
		Redirect: &dispatchpb.Redirect{LeaderAddr: leader},
	}}
}
