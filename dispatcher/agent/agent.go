package agent

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// Handler produces and consumes the messages of a session. Assignments is called in order from its
// own goroutine and may block, for example on disk I/O. All other methods are called from another
// goroutine, one at a time, and must not wait for anything that can hang. If a Handler also has
// the method Unregistered(), the agent calls it when it has finished with a manager and its redirects.
type Handler interface {
	// Register returns the node's registration at the start of a session.
	Register(ctx context.Context) (*dispatchpb.Register, error)
	// Connected is called when a manager accepts the session. The handler must resend every report that has not
	// been confirmed by Recorded. conn is open until ctx is done.
	Connected(ctx context.Context, conn grpc.ClientConnInterface)
	// Outgoing returns the messages to send now, in order. It is called whenever Due is signaled, and before the
	// Goodbye.
	Outgoing() []*dispatchpb.SessionRequest
	// Due is signaled when there may be messages to send.
	Due() <-chan struct{}
	// Assignments applies the node's desired state. An error means that the update does not match the
	// handler's state and that a full set is needed.
	Assignments(a *dispatchpb.Assignments) error
	// Recorded is called when the reports up to sequence have been replicated.
	Recorded(sequence uint64)
	// Logs starts, extends or ends a log subscription.
	Logs(sub *dispatchpb.LogSubscription)
}

// Config configures Run.
type Config struct {
	// Managers returns the control addresses (HOST:PORT) of the currently known managers. They are
	// tried in random order.
	Managers func() []string
	// Local is the address of this node's own manager, tried first; "" when it
	// has none.
	Local string
	// Dial opens a connection to a manager. It must stop waiting for the manager when ctx is done. The
	// caller must configure keepalive; see KeepaliveParams.
	Dial    func(ctx context.Context, addr string) (*grpc.ClientConn, error)
	Handler Handler
	// LinkSlack extends the timeout for connecting to a manager, for slow links.
	LinkSlack time.Duration
	// Superseded is signaled when the managers have been replaced. The agent then closes its session
	// and immediately tries the addresses from Managers. It may be nil.
	Superseded <-chan struct{}
	// Reregister is signaled to replace the session with a new one immediately. It may be nil.
	Reregister <-chan struct{}
	// Refused is called with the error whenever a manager denies this node a session, for example
	// because the node was removed. It may be nil.
	Refused func(error)
	// Failed is called with the error of every attempt to register that fails, except for
	// redirects. It may be nil.
	Failed func(error)
	// Disconnected is called once a manager has recorded the Goodbye, before the connection closes. It may be nil.
	Disconnected func(context.Context)
	// Registered is set if the node had a session in an earlier run of its daemon. Such a node may have
	// tasks, so the agent sends a Goodbye on shutdown even if this run never had a session.
	Registered bool
	Log        *slog.Logger

	// leaving is set when the session is opened only to send the Goodbye.
	leaving bool
	// slack extends the timeouts for opening a session. The managers of a large cluster are busy after an election,
	// and an attempt that is abandoned and repeated would add to their load.
	slack time.Duration
}
