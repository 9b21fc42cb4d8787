package logbroker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

type sender func(*controlpb.SubscribeLogsResponse) error

func (send sender) warn(text string) error {
	return send(&controlpb.SubscribeLogsResponse{Warning: text})
}

// run requests logs from the nodes and streams them to the client, until all logs have been read or ctx is done. It
// sends a keepalive message every second.
func (s *subscription) run(ctx context.Context, store Store, changes *raftstore.Subscription, send sender) error {
	defer s.close()
	again := time.NewTicker(retryPeriod)
	defer again.Stop()

	s.add(store.State(), false)
	if err := send(&controlpb.SubscribeLogsResponse{Printing: s.activeTasksUpdate(store.State())}); err != nil {
		return err
	}
	var overSince time.Time
	for {
		if !s.logsEnded(store.State(), time.Now()) {
			overSince = time.Time{}
		} else if overSince.IsZero() {
			overSince = time.Now()
		}
		wait, err := s.pass(send)
		if err != nil {
			return err
		}
		if !overSince.IsZero() && wait > 0 && s.finished(time.Now(), overSince) {
			return s.drain(send)
		}
		select {
		case <-ctx.Done():
			return nil
		case text := <-s.warnings:
			if err := send.warn(text); err != nil {
				return err
			}
		case <-s.merge.Changed():
		case <-time.After(wait):
		case <-changes.C:
			changes.Take()
			if s.req.GetOptions().GetFollow() {
				s.add(store.State(), true)
			}
		case <-again.C:
			if !store.IsLeader() {
				return fmt.Errorf("the leader has changed; retry: %w", errdefs.ErrUnavailable)
			}
			if err := send(&controlpb.SubscribeLogsResponse{Printing: s.activeTasksUpdate(store.State())}); err != nil {
				return err
			}
		}
	}
}

// pass sends the queued requests to the nodes and the available lines to the client. It returns how long to wait before
// the next pass if no new event arrives, or 0 if more lines are ready now.
func (s *subscription) pass(send sender) (wait time.Duration, err error) {
	for _, text := range s.sendRequests(time.Now()) {
		if err := send.warn(text); err != nil {
			return 0, err
		}
	}
	lines, wait := s.merge.Take(time.Now())
	if len(lines) == 0 {
		return wait, nil
	}
	return 0, send(&controlpb.SubscribeLogsResponse{Messages: lines})
}

// drain sends the last warnings.
func (s *subscription) drain(send sender) error {
	for {
		select {
		case text := <-s.warnings:
			if err := send.warn(text); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// logsEnded reports whether the tasks have already written every line that the client requested. That is the case if
// follow mode is off, if the "until" time has passed, if the followed processes have exited, or if no
// task is running or will run.
func (s *subscription) logsEnded(st *state.State, now time.Time) bool {
	o := s.req.GetOptions()
	if !o.GetFollow() || o.GetUntil() != nil && now.After(o.GetUntil().AsTime()) || o.GetOneProcess() && s.streamsEnded() {
		return true
	}
	for _, id := range s.req.GetServiceIds() {
		if _, ok := st.Service(id); ok {
			return false
		}
	}
	for _, id := range s.req.GetTaskIds() {
		if isActive(st, id) {
			return false
		}
	}
	return len(s.activeTasks(st)) == 0
}

// activeTasks returns the requested tasks that may still write logs.
func (s *subscription) activeTasks(st *state.State) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.tasks {
		if isActive(st, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// activeTasksUpdate returns a message for the client with the tasks that may still write logs, or nil if that
// list is unchanged.
func (s *subscription) activeTasksUpdate(st *state.State) *controlpb.Printing {
	ids := s.activeTasks(st)
	if slices.Equal(ids, s.lastActive) {
		return nil
	}
	s.lastActive = ids
	return &controlpb.Printing{TaskIds: ids}
}

func isActive(st *state.State, id string) bool {
	t, ok := st.Task(id)
	return ok && !lifecycle.Ended(t.GetStatus().GetState())
}

// finished reports whether all lines have arrived, which is the case once every node has responded
// completely. The "since" argument is the time at which the tasks stopped writing logs. In follow mode the wait for the
// nodes is limited, because the log of a task that never started has no end, and a disconnected node sends nothing.
func (s *subscription) finished(now, since time.Time) bool {
	return s.streamsEnded() || s.req.GetOptions().GetFollow() && now.Sub(since) >= drainTimeout && s.merge.Quiet(now, drainTimeout)
}

// streamsEnded reports whether every node has responded completely.
func (s *subscription) streamsEnded() bool {
	s.mu.Lock()
	left := 0
	for _, a := range s.requests {
		left += len(a.first) + len(a.later)
	}
	s.mu.Unlock()
	return left == 0 && s.merge.Done()
}
