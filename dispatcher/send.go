package dispatcher

import (
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/dispatcher/plan"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/id"
)

// send streams the desired state to the node until the session closes.
func (t *term) send(str stream, s *session, done <-chan error) error {
	period := t.nodes.period()
	err := str.Send(&dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Registered{Registered: &dispatchpb.Registered{
		SessionId: id.New(), HeartbeatPeriod: durationpb.New(period),
	}}})
	if err != nil {
		return err
	}
	var base *plan.Set // the last set sent to the node
	s.update.Notify()
	for {
		select {
		case <-t.done:
			return str.Send(redirect(t.cfg.Leader()))
		case err := <-done:
			return err
		case <-s.kicked:
			return fmt.Errorf("session of node %s was replaced or its lease expired: %w", s.nodeID, errdefs.ErrUnavailable)
		case <-s.wake:
			err = s.sendOutbox(str)
		case <-s.update:
			base, err = t.sendAssignments(str, s, base)
		}
		if err != nil {
			return err
		}
	}
}

func (s *session) sendOutbox(str stream) error {
	s.mu.Lock()
	out := s.out
	s.out = outbox{}
	s.mu.Unlock()
	for range out.heartbeats {
		if err := str.Send(&dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Heartbeat{Heartbeat: &dispatchpb.Heartbeat{}}}); err != nil {
			return err
		}
	}
	if out.recorded > 0 {
		rec := &dispatchpb.StatusesRecorded{Sequence: out.recorded}
		if err := str.Send(&dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Recorded{Recorded: rec}}); err != nil {
			return err
		}
	}
	for _, l := range out.logs {
		if err := str.Send(&dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Logs{Logs: l}}); err != nil {
			return err
		}
	}
	return nil
}
