package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/format"
)

type stream = grpc.BidiStreamingServer[dispatchpb.SessionRequest, dispatchpb.SessionResponse]

// session is one node's connection. Its own goroutine does all sending, so a
// node that reads slowly delays only itself.
type session struct {
	nodeID string
	by     daemon
	kicked chan struct{}
	kick   func()
	// wake signals a message in the outbox. update signals due assignments. If a heartbeat triggered both, nodes
	// would be updated outside their group of the broadcast and share fewer deltas.
	wake, update wait.Signal
	// activity is signaled on every message from the node.
	activity wait.Signal
	// format is the state format that the cluster had just before the node registered.
	format uint32
	// meshDigest and taskHashes identify the mesh and the tasks that the node had when it registered.
	meshDigest []byte
	taskHashes []uint64
	// acceptsPatches is as in Register.
	acceptsPatches bool

	mu  sync.Mutex
	out outbox
	due dueChecks // the assignments that may have changed since the last send
	// working is set while the sender computes or sends the changes.
	working bool
	// sent is the index of the last assignments sent. acked is the highest index that the node
	// acknowledged in this session.
	sent, acked uint64
	// awaited holds the DesiredIndex of each stopping task. The node is notified when the low-water mark reaches
	// one of them.
	awaited []uint64
	// disconnected is closed once the node's graceful disconnect is recorded. It is nil if the node has
	// not sent a Goodbye.
	disconnected <-chan struct{}
	// stopping is set when the node's host is shutting down.
	stopping bool
	// lowWaterSent is the last low-water mark sent to the node.
	lowWaterSent uint64
}

// outbox holds a session's pending messages other than assignments.
type outbox struct {
	heartbeats int
	recorded   uint64
	logs       []*dispatchpb.LogSubscription
}

func newSession(nodeID string, by daemon) *session {
	kicked := make(chan struct{})
	return &session{
		nodeID: nodeID, by: by, kicked: kicked, kick: sync.OnceFunc(func() { close(kicked) }),
		wake: wait.NewSignal(), update: wait.NewSignal(), activity: wait.NewSignal(), due: dueChecks{tasks: true, shared: true},
	}
}

// post updates the outbox and wakes the sender.
func (s *session) post(f func(*outbox)) {
	s.mu.Lock()
	f(&s.out)
	s.mu.Unlock()
	s.wake.Notify()
}

// serve runs a node's session until it ends.
func (t *term) serve(str stream, nodeID string) error {
	ctx := str.Context()
	in := make(chan *dispatchpb.SessionRequest)
	done := make(chan error, 1)
	// Recv has no timeout. This goroutine exits when serve returns, which closes the stream.
	t.sessions.Go(func() { done <- receive(str, in) })

	reg, err := t.awaitRegister(in, done)
	switch {
	case err != nil:
		return err
	case reg == nil:
		return str.Send(redirect(t.cfg.Leader()))
	}
	if err := t.checkEpoch(ctx, nodeID, reg); err != nil {
		return err
	}
	by := daemon{call.From(ctx).Addr, reg.GetInstance()}
	if err := t.checkDuplicate(ctx, nodeID, by); err != nil {
		return err
	}
	if err := t.checkDescription(nodeID, reg.GetDescription()); err != nil {
		t.nodes.reject(nodeID)
		return err
	}
	assignTunneledAddr(t.cfg.Store.State(), nodeID, reg.GetDescription())
	s := newSession(nodeID, by)
	s.format, s.meshDigest, s.taskHashes = format.Of(t.cfg.Store.State().Cluster()), reg.GetMeshDigest(), reg.GetTaskHashes()
	s.acceptsPatches = reg.GetAcceptsPatches()
	s.stopping = reg.GetDescription().GetStopping()
	if err := t.register(ctx, nodeID, reg, by); err != nil {
		return err
	}

	t.nodes.admit(s, connected(reg.GetDescription(), by, time.Now()))
	defer t.nodes.dismiss(s)
	t.log.DebugContext(ctx, "node connected", "node", nodeID)
	return t.exchange(str, s, in, done)
}

// exchange handles the messages of an admitted session and sends its assignments until it ends.
func (t *term) exchange(str stream, s *session, in <-chan *dispatchpb.SessionRequest, done <-chan error) error {
	// The reader must not wait for the sender: heartbeats continue to arrive while a slow node reads.
	stop, handled := make(chan struct{}), make(chan struct{})
	t.sessions.Go(func() {
		defer close(handled)
		for {
			select {
			case msg := <-in:
				t.handle(s, msg)
			case <-stop:
				return
			}
		}
	})
	sent := make(chan error, 1)
	t.sessions.Go(func() { sent <- t.send(str, s, done) })
	err := t.awaitSender(s, sent)
	close(stop)
	<-handled // handle all received messages before closing the stream
	if err != nil {
		return err
	}
	return t.awaitDisconnect(str.Context(), s)
}

// awaitDisconnect waits until the node's Goodbye, if any, is recorded. The node treats the end of the session as
// confirmation.
func (t *term) awaitDisconnect(ctx context.Context, s *session) error {
	s.mu.Lock()
	recorded := s.disconnected
	s.mu.Unlock()
	if recorded == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	select {
	case <-recorded:
		return nil
	case <-t.done:
	case <-ctx.Done():
	}
	return fmt.Errorf("record the graceful disconnect of node %s: another manager is the leader, or there is no quorum: %w", s.nodeID, errdefs.ErrUnavailable)
}

// finalSendTimeout is how long a node has to read the final messages of a session.
const finalSendTimeout = time.Second

// awaitSender waits until the session is over. If the node stops reading, Send blocks until the stream
// closes. awaitSender therefore gives up after finalSendTimeout, so that the handler returns and closes the
// stream.
func (t *term) awaitSender(s *session, sent <-chan error) error {
	select {
	case err := <-sent:
		return err
	case <-t.done:
	case <-s.kicked:
	}
	grace := time.NewTimer(finalSendTimeout)
	defer grace.Stop()
	select {
	case err := <-sent:
		return err
	case <-grace.C:
		return fmt.Errorf("node %s is not reading its session stream: %w", s.nodeID, errdefs.ErrUnavailable)
	}
}

// awaitRegister returns the first message of a session, or nil if the term ends first.
func (t *term) awaitRegister(in <-chan *dispatchpb.SessionRequest, done <-chan error) (*dispatchpb.Register, error) {
	timeout := time.NewTimer(registerTimeout)
	defer timeout.Stop()
	select {
	case <-t.done:
		return nil, nil //nolint:nilnil // nil means that the term has ended
	case err := <-done:
		if err == nil {
			err = fmt.Errorf("the node ended its session before it registered: %w", errdefs.ErrFailedPrecondition)
		}
		return nil, err
	case <-timeout.C:
		return nil, fmt.Errorf("wait for the node to register: %w", errdefs.ErrUnavailable)
	case msg := <-in:
		reg := msg.GetRegister()
		if reg == nil {
			return nil, fmt.Errorf("a session must start with a register message: %w", errdefs.ErrFailedPrecondition)
		}
		return reg, call.CheckRequired(reg)
	}
}

// receive forwards messages to in until the stream closes.
func receive(str stream, in chan<- *dispatchpb.SessionRequest) error {
	for {
		msg, err := str.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		// The node may be compromised. The most frequent messages have no text, and are not stored.
		if msg.GetHeartbeat() == nil && msg.GetAcknowledge() == nil {
			text.CleanMessage(msg)
		}
		select {
		case in <- msg:
		case <-str.Context().Done():
			return str.Context().Err()
		}
	}
}

// handle processes one message from the worker. It never blocks on the network or on raft, so that
// later heartbeats are processed in time.
func (t *term) handle(s *session, msg *dispatchpb.SessionRequest) {
	if s.format != format.Of(t.cfg.Store.State().Cluster()) {
		s.kick() // the state format changed; registering again stores the fields that the old format omits
	}
	// Any message shows that the node is alive.
	t.nodes.recordContact(s.nodeID)
	s.activity.Notify()
	switch k := msg.GetKind().(type) {
	case *dispatchpb.SessionRequest_Heartbeat:
		s.post(func(o *outbox) { o.heartbeats++ })
	case *dispatchpb.SessionRequest_Acknowledge:
		t.nodes.acknowledge(s, k.Acknowledge.GetIndex())
	case *dispatchpb.SessionRequest_Statuses:
		t.statuses.put(t.cfg.Store.State(), s, k.Statuses.GetSequence(), k.Statuses.GetReports())
	case *dispatchpb.SessionRequest_Images:
		t.statuses.putNode(images(s.nodeID, k.Images.GetImages()))
	case *dispatchpb.SessionRequest_Volumes:
		t.statuses.putNode(volumes(s.nodeID, k.Volumes.GetVolumes()))
	case *dispatchpb.SessionRequest_Description:
		t.describe(s, k.Description)
	case *dispatchpb.SessionRequest_Goodbye:
		t.nodes.recordDisconnect(s)
	case *dispatchpb.SessionRequest_Register:
		s.kick() // only one Register per session; the worker is out of sync
	}
}

// describe handles an updated node description.
func (t *term) describe(s *session, d *clusterpb.NodeDescription) {
	if err := t.checkDescription(s.nodeID, d); err != nil {
		s.kick() // the node gets the error when it registers again
		return
	}
	sanitizeFindings(s.nodeID, d)
	assignTunneledAddr(t.cfg.Store.State(), s.nodeID, d)
	if n, ok := t.cfg.Store.State().Node(s.nodeID); ok {
		t.statuses.putNode(descriptionUpdate(n, d, time.Now()))
	}
	s.mu.Lock()
	s.stopping = d.GetStopping()
	s.mu.Unlock()
}
