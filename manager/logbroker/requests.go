package logbroker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/logmerge"
	"github.com/muster/muster/raftstore/state"
)

// nodeRequests tracks the sent and unsent log requests for one node.
type nodeRequests struct {
	// node is the display name for warnings. It remains available after the node is removed.
	node string
	// first and later list the tasks whose logs still have to be requested. The tasks in "first" are requested with the
	// client's tail and since options. For the tasks in "later", the request must return every line that the client is
	// missing: a new task is read from its start, and any other task is read from the point where its stream broke.
	first, later []string
	// pending holds the expected responses whose streams have not started yet, oldest first. The "at" field is the time
	// of the last request.
	pending []*nodeResponse
	at      time.Time
	// open holds the responses with an open stream.
	open []*nodeResponse
	// warned is set once the client has been warned that the node is unreachable.
	warned bool
}

// nodeResponse is a node's expected or ongoing response for some of its tasks.
type nodeResponse struct {
	tasks       []string
	lines       *logmerge.Source
	requestedAt time.Time
}

// expireRequests drops the requests that have timed out on a node, and returns warnings for those requests. In follow
// mode, an open stream may stay silent indefinitely.
func (s *subscription) expireRequests(a *nodeRequests, now time.Time) (warnings []string) {
	follow := s.req.GetOptions().GetFollow()
	if len(a.pending) > 0 && now.Sub(a.at) >= responseTimeout {
		var tasks []string
		for _, p := range a.pending {
			tasks = append(tasks, p.tasks...)
			p.lines.Drop()
		}
		a.pending = nil
		warnings = append(warnings, fmt.Sprintf("%s does not respond: logs of %s are missing", a.node, count(tasks)))
		if follow {
			a.later, a.warned = append(a.later, tasks...), true
		}
	}
	if follow {
		return warnings
	}
	a.open = slices.DeleteFunc(a.open, func(o *nodeResponse) bool {
		silent := o.lines.Silent(now, responseTimeout)
		if silent {
			warnings = append(warnings, fmt.Sprintf("%s has sent nothing for %s: logs of %s may be incomplete", a.node, responseTimeout, count(o.tasks)))
			o.lines.Drop()
		}
		return silent
	})
	return warnings
}

// sendRequests sends the queued requests to the nodes. It returns warnings about nodes that are unreachable
// or do not respond.
func (s *subscription) sendRequests(now time.Time) (warnings []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, service := range slices.Sorted(maps.Keys(s.noLogsWarned)) {
		if !s.noLogsWarned[service] {
			s.noLogsWarned[service] = true
			warnings = append(warnings, "no logs are kept for tasks of "+service+": their log driver is none")
		}
	}
	for _, nodeID := range slices.Sorted(maps.Keys(s.requests)) {
		a := s.requests[nodeID]
		warnings = append(warnings, s.expireRequests(a, now)...)
		missing := append(s.send(nodeID, a, &a.first, false, now), s.send(nodeID, a, &a.later, true, now)...)
		if len(missing) > 0 && !a.warned {
			a.warned = true
			warnings = append(warnings, fmt.Sprintf("%s is not connected: logs of %s are missing", a.node, count(missing)))
		}
	}
	return warnings
}

// send requests the logs of the listed tasks from a node, and returns the tasks if the request could not be sent. In
// follow mode the unsent tasks stay in the list for a retry.
func (s *subscription) send(nodeID string, a *nodeRequests, list *[]string, later bool, now time.Time) (missing []string) {
	if len(*list) == 0 {
		return nil
	}
	tasks := *list
	if err := s.nodes.SubscribeLogs(nodeID, s.message(tasks, later)); err != nil {
		if !s.req.GetOptions().GetFollow() {
			*list = nil
		}
		return tasks
	}
	*list, a.at, a.warned = nil, now, false
	a.pending = append(a.pending, &nodeResponse{tasks: tasks, lines: s.merge.Join(), requestedAt: now})
	return nil
}

// message builds the log request for tasks.
func (s *subscription) message(tasks []string, later bool) *dispatchpb.LogSubscription {
	m := &dispatchpb.LogSubscription{Id: s.id, TaskIds: slices.Clone(tasks), Options: s.req.GetOptions()}
	if later {
		m.Options = proto.CloneOf(m.GetOptions())
		m.Options.Tail = -1
		if since, ok := s.resume(tasks); ok && since.After(m.GetOptions().GetSince().AsTime()) {
			m.Options.Since = timestamppb.New(since)
		}
	}
	return m
}

// resume returns the time from which to request the logs of the tasks again. ok is false if at
// least one of the tasks has not delivered any line to the client. All tasks are then read from the
// start, and [subscription.put] drops the duplicates.
func (s *subscription) resume(tasks []string) (since time.Time, ok bool) {
	for i, id := range tasks {
		at, seen := s.last[id]
		if !seen {
			return time.Time{}, false
		}
		if at = at.Add(1); i == 0 || at.Before(since) {
			since = at
		}
	}
	return since, len(tasks) > 0
}

// nodeDisplayName returns the display name of a node. It omits the ID of a removed node, which would mean
// nothing to users.
func nodeDisplayName(st *state.State, nodeID string) string {
	n, ok := st.Node(nodeID)
	if !ok {
		return "a node that was removed"
	}
	return "node " + lifecycle.NodeName(n)
}

func count(ids []string) string {
	if len(ids) == 1 {
		return "task " + ids[0]
	}
	return fmt.Sprintf("%d tasks (%s)", len(ids), strings.Join(ids, ", "))
}

// close notifies the nodes that the subscription has ended.
func (s *subscription) close() {
	s.end()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, nodeID := range slices.Sorted(maps.Keys(s.requests)) {
		// Ignore the error, because a node that is gone has nothing to close.
		_ = s.nodes.SubscribeLogs(nodeID, &dispatchpb.LogSubscription{Id: s.id, Close: true})
	}
}
