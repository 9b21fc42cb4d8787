package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
)

const (
	// duplicateProbeTimeout limits the wait for the response to a probe. When a second daemon connects with a node's
	// identity, the leader probes the daemon that holds the node's session. A host that reconnects after a power loss
	// waits this long, because its old session is still open.
	duplicateProbeTimeout = time.Second
	// reconnectGracePeriod is how long the leader waits for a node's previous daemon to reconnect before it gives the
	// session to a daemon at another address. A live daemon retries at shorter intervals; see dispatcher/agent.
	reconnectGracePeriod = 2500 * time.Millisecond
)

// checkDuplicate returns an error if a live daemon other than the caller is using the node's identity. A host with a
// copy of the node's state directory is rejected while the original is alive. Otherwise each host would take the
// session from the other and report the other's tasks as gone.
func (t *term) checkDuplicate(ctx context.Context, nodeID string, by daemon) error {
	duplicate := t.findDuplicate(ctx, nodeID, by)
	if duplicate == nil || !duplicate.responds(ctx) {
		return nil
	}
	t.log.WarnContext(ctx, "rejected a second host with the same node identity",
		"node", nodeID, "addr", by.addr, "connected_from", duplicate.by.addr)
	return fmt.Errorf("node %s is already connected from %s: this host, at %s, has a copy of its state directory; "+
		"empty that directory and join with a token, or stop the other host: %w", nodeID, duplicate.by.addr, by.addr, errdefs.ErrFailedPrecondition)
}

// findDuplicate returns the session of another daemon with the node's identity, or nil. If the state records
// a different daemon on another host, findDuplicate first gives that daemon a short time to reconnect.
func (t *term) findDuplicate(ctx context.Context, nodeID string, by daemon) *session {
	n, _ := t.cfg.Store.State().Node(nodeID)
	was := n.GetStatus()
	// A daemon that reconnects from the same address runs on the same host.
	moved := was.GetInstance() != "" && was.GetInstance() != by.instance && call.Host(was.GetAddr()) != call.Host(by.addr)
	ctx, cancel := context.WithTimeout(ctx, reconnectGracePeriod)
	defer cancel()
	for {
		s, arrived := t.nodes.session(nodeID)
		switch {
		case s != nil && s.by.instance != by.instance:
			return s
		case s != nil || !moved:
			return nil
		}
		select {
		case <-arrived:
		case <-t.done:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// responds probes the node with a heartbeat and reports whether it responds.
func (s *session) responds(ctx context.Context) bool {
	select {
	case <-s.activity: // discard an earlier signal
	default:
	}
	s.post(func(o *outbox) { o.heartbeats++ })
	timeout := time.NewTimer(duplicateProbeTimeout)
	defer timeout.Stop()
	select {
	case <-s.activity:
		return true
	case <-s.kicked:
	case <-timeout.C:
	case <-ctx.Done():
	}
	return false
}
