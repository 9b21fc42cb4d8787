package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// goodbyeTimeout limits how long a stopping daemon waits for a manager to record its Goodbye.
const goodbyeTimeout = time.Second

// KeepaliveParams returns the dial option that detects a dead manager at the transport level. By default, gRPC never
// detects a dead peer. Servers must allow the pings that this option sends (keepalive.EnforcementPolicy{MinTime: 5 s,
// PermitWithoutStream: true}).
func KeepaliveParams() grpc.DialOption {
	return grpc.WithKeepaliveParams(keepalive.ClientParameters{
		Time: 10 * time.Second, Timeout: 3 * time.Second, PermitWithoutStream: true,
	})
}

// runSession exchanges messages until the session ends.
func (c *connection) runSession(ctx context.Context, out *sender, in <-chan *dispatchpb.SessionResponse, done <-chan error, period time.Duration) error {
	out.put(c.cfg.Handler.Outgoing()...)
	if c.cfg.leaving {
		return c.leave(ctx, out, in, done)
	}
	p := newHeartbeater(out, period)
	defer p.beat.Stop()
	behind := newBacklog(c.applier)
	defer close(behind.over)
	for {
		work, oldest := behind.next()
		select {
		case <-ctx.Done():
			out.put(c.cfg.Handler.Outgoing()...) // the meaning of the Goodbye depends on the last description
			return c.leave(context.WithoutCancel(ctx), out, in, done)
		case err := <-done:
			return fmt.Errorf("session with manager %s: %w", c.addr, err)
		case <-c.cfg.Superseded:
			return fmt.Errorf("manager %s may predate a cluster recovery: %w", c.addr, errdefs.ErrUnavailable)
		case <-c.cfg.Reregister:
			return errReregister
		case err := <-behind.failed:
			return fmt.Errorf("apply assignments of manager %s: %w", c.addr, err)
		case <-c.cfg.Handler.Due():
			out.put(c.cfg.Handler.Outgoing()...)
		case work <- oldest:
			if err := behind.shift(); err != nil {
				return err
			}
		case <-p.beat.C:
			if err := p.send(); err != nil {
				return fmt.Errorf("manager %s: %w", c.addr, err)
			}
		case msg := <-in:
			if p.recordMessage(msg) {
				continue
			}
			if err := c.take(msg, behind); err != nil {
				return err
			}
		}
	}
}

// take handles a message, or queues it for the applier.
func (c *connection) take(msg *dispatchpb.SessionResponse, behind *backlog) error {
	switch k := msg.GetKind().(type) {
	case *dispatchpb.SessionResponse_Assignments:
		c.settings = cmp.Or(k.Assignments.GetSettings(), c.settings)
		behind.put(k.Assignments)
	case *dispatchpb.SessionResponse_Recorded:
		c.cfg.Handler.Recorded(k.Recorded.GetSequence())
	case *dispatchpb.SessionResponse_Logs:
		c.cfg.Handler.Logs(k.Logs)
	case *dispatchpb.SessionResponse_Redirect:
		return redirectError{leader: k.Redirect.GetLeaderAddr()}
	case *dispatchpb.SessionResponse_Registered, *dispatchpb.SessionResponse_Heartbeat:
		// Nothing to do here: Registered is handled at the start of the session, and the heartbeater handles
		// heartbeats.
	}
	return nil
}

// leave announces that the daemon is stopping and waits until that is recorded. The manager then
// closes the session. A manager that steps down meanwhile sends a redirect instead.
func (c *connection) leave(ctx context.Context, out *sender, in <-chan *dispatchpb.SessionResponse, done <-chan error) error {
	out.put(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Goodbye{Goodbye: &dispatchpb.Goodbye{}}})
	out.closeSend()
	ctx, cancel := context.WithTimeout(ctx, goodbyeTimeout)
	defer cancel()
	for {
		select {
		case msg := <-in:
			if r := msg.GetRedirect(); r != nil {
				return redirectError{leader: r.GetLeaderAddr()}
			}
		case err := <-done:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return fmt.Errorf("send graceful disconnect to manager %s: %w", c.addr, err)
		case <-ctx.Done():
			return fmt.Errorf("manager %s did not record the graceful disconnect within %v: %w", c.addr, goodbyeTimeout, errdefs.ErrUnavailable)
		}
	}
}
