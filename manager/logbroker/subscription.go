package logbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/logmerge"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

const (
	// window is how long a line waits in follow mode for earlier lines from other nodes. It exceeds a
	// node's own delay plus the transit time.
	window = 300 * time.Millisecond
	// drainTimeout is how long to wait for lines once no task writes logs anymore.
	drainTimeout = 2 * time.Second
	// retryPeriod is the retry interval for unreachable nodes in follow mode.
	retryPeriod = time.Second
	// responseTimeout limits the wait for a node's response.
	responseTimeout = 5 * time.Second
	// searchTimeout limits the wait for a node that reports that it is still searching.
	searchTimeout = 2 * time.Minute
)

// subscription is one client's log subscription.
type subscription struct {
	id    string
	req   *controlpb.SubscribeLogsRequest
	nodes Nodes
	merge *logmerge.Merge
	// lastActive is the last list of active tasks that was sent to the client.
	lastActive []string
	// warnings are for the client.
	warnings chan string
	done     chan struct{} // closed when the client is gone
	end      func()

	mu       sync.Mutex
	requests map[string]*nodeRequests // by node
	// These maps are keyed by task ID. The "tasks" map holds the task's node and service. The "last" map holds the
	// time of the task's latest line. When the task's stream breaks, that time is copied to the "known" map. Lines up
	// to that time have already been delivered, so they are dropped as duplicates when the stream resumes.
	tasks       map[string]origin
	last, known map[string]time.Time
	// noLogsWarned has an entry for each service whose tasks store no logs, by service name. The value is
	// true once the client has been warned.
	noLogsWarned map[string]bool
}

// origin is the source of a task's lines, according to the cluster state.
type origin struct{ nodeID, serviceID string }

func newSubscription(id string, req *controlpb.SubscribeLogsRequest, nodes Nodes) *subscription {
	done := make(chan struct{})
	merge := logmerge.New(0)
	if req.GetOptions().GetFollow() {
		merge = logmerge.New(window)
	}
	return &subscription{
		id: id, req: req, nodes: nodes, merge: merge, warnings: make(chan string, 1),
		done: done, end: sync.OnceFunc(func() { close(done); merge.Stop() }),
		requests: make(map[string]*nodeRequests), tasks: make(map[string]origin), last: make(map[string]time.Time), known: make(map[string]time.Time),
		noLogsWarned: make(map[string]bool),
	}
}

// open records that a node has opened a stream, and returns the matching pending response. ok is
// false if the node has no pending request.
func (s *subscription) open(nodeID string) (a *nodeResponse, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	of := s.requests[nodeID]
	if of == nil || len(of.pending) == 0 {
		return nil, false
	}
	a, of.pending = of.pending[0], of.pending[1:]
	of.open = append(of.open, a)
	return a, true
}

// closed records that a stream ended. In follow mode, a broken stream is requested again.
func (s *subscription) closed(nodeID string, a *nodeResponse, complete bool) {
	follow := s.req.GetOptions().GetFollow()
	s.mu.Lock()
	of := s.requests[nodeID]
	known := slices.Contains(of.open, a) // false if the response has timed out
	of.open = slices.DeleteFunc(of.open, func(o *nodeResponse) bool { return o == a })
	if known && !complete && follow {
		of.later, of.warned = append(of.later, a.tasks...), false
		for _, id := range a.tasks {
			s.known[id] = s.last[id]
		}
	}
	s.mu.Unlock()
	if known && !complete && !follow {
		// Warn before closing the source, because the reader may exit afterward.
		s.warn(of.node + " disconnected while sending logs: the logs may be incomplete")
	}
	a.lines.Close()
}

// warn sends a warning to the client, unless the client has disconnected.
func (s *subscription) warn(text string) {
	select {
	case s.warnings <- text:
	case <-s.done:
	}
}

// put forwards the lines that a node published, and blocks on a slow client. A node may publish
// only for its own tasks.
func (s *subscription) put(ctx context.Context, nodeID string, a *nodeResponse, req *logspb.PublishLogsRequest) error {
	if req.GetErr() != "" {
		s.warn(req.GetErr())
	}
	if req.GetSearching() && s.req.GetOptions().GetGrep() != "" && time.Since(a.requestedAt) < searchTimeout {
		a.lines.Searching()
	}
	err := a.lines.Put(ctx, s.newLines(nodeID, req.GetMessages())...)
	if errors.Is(err, logmerge.ErrDropped) {
		return fmt.Errorf("log subscription %s has ended: %w", s.id, errdefs.ErrNotFound)
	}
	return err
}

// newLines returns the lines that belong to the node's own tasks and that the client has not received
// yet.
func (s *subscription) newLines(nodeID string, messages []*logspb.LogMessage) (lines []*logspb.LogMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range messages {
		id, at := m.GetTaskId(), m.GetAt().AsTime()
		of, subscribed := s.tasks[id]
		if !subscribed || of.nodeID != nodeID {
			continue
		}
		if until, again := s.known[id]; again && !at.After(until) {
			continue
		}
		m.NodeId, m.ServiceId = of.nodeID, of.serviceID
		if at.After(s.last[id]) {
			s.last[id] = at
		}
		lines = append(lines, m)
	}
	return lines
}

// add registers the requested tasks that are assigned to a node. A task that appears while the client is following the
// logs is new, so its complete log is requested.
func (s *subscription) add(st *state.State, following bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	take := func(t *clusterpb.Task) {
		if _, known := s.tasks[t.GetId()]; known || t.GetNodeId() == "" {
			return
		}
		if !spec.KeepsLogs(t.GetSpec()) {
			// Add an entry for the service if there is none. An existing entry keeps its value, so the client is not
			// warned twice.
			s.noLogsWarned[t.GetServiceName()] = s.noLogsWarned[t.GetServiceName()]
			return
		}
		if pod.Several(t.GetSpec()) && t.GetStatus().GetState() < lifecycle.Accepted {
			return // too early: the node may not have the task's list of containers yet
		}
		s.tasks[t.GetId()] = origin{t.GetNodeId(), t.GetServiceId()}
		a := s.requests[t.GetNodeId()]
		if a == nil {
			a = &nodeRequests{node: nodeDisplayName(st, t.GetNodeId())}
			s.requests[t.GetNodeId()] = a
		}
		if following {
			a.later = append(a.later, t.GetId())
		} else {
			a.first = append(a.first, t.GetId())
		}
	}
	for _, id := range s.req.GetTaskIds() {
		if t, ok := st.Task(id); ok {
			take(t)
		}
	}
	for _, id := range s.req.GetServiceIds() {
		for t := range st.TasksOf(id) {
			take(t)
		}
	}
}
