package logbroker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	logspb "github.com/muster/muster/proto/logs/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// nodes records the subscription requests sent to nodes. Requests fail for the nodes listed in the away
// field.
type nodes struct {
	away      map[string]bool
	requested []string // NODE:TASKS, with the requested tail and since
}

func (n *nodes) SubscribeLogs(nodeID string, sub *dispatchpb.LogSubscription) error {
	if n.away[nodeID] {
		return errdefs.ErrUnavailable
	}
	text := nodeID + ":" + strings.Join(sub.GetTaskIds(), "+")
	if sub.GetClose() {
		text = nodeID + ":close"
	} else {
		text += fmt.Sprint(" tail ", sub.GetOptions().GetTail())
		if since := sub.GetOptions().GetSince(); since != nil {
			text += fmt.Sprint(" since ", since.AsTime().Unix())
		}
	}
	n.requested = append(n.requested, text)
	return nil
}

// takeRequests returns the requests since its last call.
func (n *nodes) takeRequests() string {
	text := strings.Join(n.requested, ", ")
	n.requested = nil
	return text
}

// subscriptionFixture is a subscription to the last 5 lines of each task of service web. Tasks a and b
// are on n1. Task c is on n2, whose hostname is two.
type subscriptionFixture struct {
	*subscription
	*nodes
	st  *state.State
	now time.Time
}

func newSubscriptionFixture(t *testing.T, follow bool, away ...string) *subscriptionFixture {
	t.Helper()
	st := storetest.State(t,
		state.PutNode(&raftpb.PutNode{Id: "n1", Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
		state.PutNode(&raftpb.PutNode{Id: "n2", Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
		state.ObserveNode(&raftpb.ObserveNode{Id: "n2", Description: &clusterpb.NodeDescription{Hostname: "two"}}))
	for _, task := range []*clusterpb.Task{{Id: "a", NodeId: "n1"}, {Id: "b", NodeId: "n1"}, {Id: "c", NodeId: "n2"}, {Id: "d"}} {
		task.ServiceId = "web"
		st = storetest.Apply(t, st, state.CreateTask(task))
	}
	n := &nodes{away: make(map[string]bool)}
	for _, id := range away {
		n.away[id] = true
	}
	req := &controlpb.SubscribeLogsRequest{ServiceIds: []string{"web"}, Options: &logspb.LogOptions{Follow: follow, Tail: 5}}
	s := newSubscription("s", req, n)
	s.add(st, false)
	return &subscriptionFixture{s, n, st, time.Unix(1000, 0)}
}

// later advances the clock, sends any due requests and returns the warnings.
func (k *subscriptionFixture) later(d time.Duration) string {
	k.now = k.now.Add(d)
	return strings.Join(k.sendRequests(k.now), "; ")
}

func (k *subscriptionFixture) isFinished() bool { return k.finished(k.now, k.now) }

func TestOneRequestPerNode(t *testing.T) {
	k := newSubscriptionFixture(t, true)
	if w, requested := k.later(0), k.takeRequests(); w != "" || requested != "n1:a+b tail 5, n2:c tail 5" {
		t.Errorf("warnings %q, requests %q", w, requested)
	}
	if w, requested := k.later(time.Second), k.takeRequests(); w != "" || requested != "" {
		t.Errorf("second poll: warnings %q, requests %q; want none", w, requested)
	}
	// Task d is assigned to a node later. All logs of a new task are requested.
	k.st = storetest.Apply(t, k.st, state.AssignTask("d", "n2", nil))
	k.add(k.st, true)
	if w, requested := k.later(time.Second), k.takeRequests(); w != "" || requested != "n2:d tail -1" {
		t.Errorf("new task: warnings %q, requests %q", w, requested)
	}
}

func TestPodLogsAreRequestedAfterNodeReportsIt(t *testing.T) {
	k := newSubscriptionFixture(t, true)
	k.later(0)
	k.takeRequests()
	after := func(change *raftpb.Change, want string) {
		t.Helper()
		k.st = storetest.Apply(t, k.st, change)
		k.add(k.st, true)
		if w, requested := k.later(time.Second), k.takeRequests(); w != "" || requested != want {
			t.Errorf("warnings %q; requests %q, want %q", w, requested, want)
		}
	}
	two := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{}, {Name: "proxy"}}}
	after(state.CreateTask(&clusterpb.Task{Id: "e", NodeId: "n1", ServiceId: "web", Spec: two}), "")
	after(state.ObserveTask("e", &clusterpb.TaskStatus{State: lifecycle.Accepted}), "n1:e tail -1")
}

// TestLogDriverNoneIsSkippedWithWarning checks that no logs are requested for tasks with log driver
// none, and that the client is warned once per service.
func TestLogDriverNoneIsSkippedWithWarning(t *testing.T) {
	k := newSubscriptionFixture(t, true)
	k.later(0)
	k.takeRequests()
	for _, id := range []string{"e", "f"} {
		k.st = storetest.Apply(t, k.st, state.CreateTask(&clusterpb.Task{
			Id: id, NodeId: "n1", ServiceId: "web", ServiceName: "web", Spec: &clusterpb.TaskSpec{Log: &clusterpb.LogDriver{Name: "none"}},
		}))
		k.add(k.st, true)
		want := map[string]string{"e": "no logs are kept for tasks of web: their log driver is none"}[id]
		if w, requested := k.later(time.Second), k.takeRequests(); w != want || requested != "" {
			t.Errorf("task %s: warnings %q, want %q; requests %q", id, w, want, requested)
		}
	}
}

func TestDisconnectedNodeCausesOneWarning(t *testing.T) {
	const warning = "node two is not connected: logs of task c are missing"
	for name, follow := range map[string]bool{"following": true, "not following": false} {
		t.Run(name, func(t *testing.T) {
			k := newSubscriptionFixture(t, follow, "n2")
			if w := k.later(0); w != warning {
				t.Errorf("warned %q, want %q", w, warning)
			}
			k.takeRequests()
			if w := k.later(time.Second); w != "" {
				t.Errorf("warned again: %q", w)
			}
			k.away = nil
			want := map[bool]string{true: "n2:c tail 5", false: ""}[follow]
			k.later(time.Second)
			if requested := k.takeRequests(); requested != want {
				t.Errorf("requests after the node reconnected = %q, want %q", requested, want)
			}
		})
	}
}

// TestWarningsUseHostnames checks that warnings use hostnames, even for removed nodes. An ID that is
// no longer listed anywhere is useless to the user.
func TestWarningsUseHostnames(t *testing.T) {
	k := newSubscriptionFixture(t, false)
	k.later(0)
	stream, _ := k.open("n2")
	k.closed("n2", stream, false)
	if warning := <-k.warnings; warning != "node two disconnected while sending logs: the logs may be incomplete" {
		t.Errorf("warned %q", warning)
	}

	k = newSubscriptionFixture(t, true)
	k.st = storetest.Apply(t, k.st, state.DeleteNode("n2", nil))
	k.away = map[string]bool{"n2": true}
	if w := k.later(0); w != "node two is not connected: logs of task c are missing" {
		t.Errorf("unexpected warning for a node removed during the subscription: %q", w)
	}
	again := newSubscription("again", k.req, k.nodes)
	again.add(k.st, false)
	if w := strings.Join(again.sendRequests(k.now), "; "); w != "a node that was removed is not connected: logs of task c are missing" {
		t.Errorf("unexpected warning for a node removed earlier: %q", w)
	}
}

func TestUnresponsiveNode(t *testing.T) {
	const warning = "node n1 does not respond: logs of 2 tasks (a, b) are missing; node two does not respond: logs of task c are missing"
	k := newSubscriptionFixture(t, true)
	k.later(0)
	k.takeRequests()
	if w := k.later(responseTimeout - time.Millisecond); w != "" {
		t.Errorf("warning before the timeout: %q", w)
	}
	if w := k.later(time.Millisecond); w != warning {
		t.Errorf("warned %q, want %q", w, warning)
	}
	if requested := k.takeRequests(); requested != "n1:a+b tail -1, n2:c tail -1" {
		t.Errorf("repeated requests = %q, want all missing logs", requested)
	}
	k = newSubscriptionFixture(t, false)
	k.later(0)
	if k.isFinished() {
		t.Error("the subscription finished right after sending requests to nodes")
	}
	if k.later(responseTimeout); !k.isFinished() {
		t.Error("a non-following subscription still waits for unresponsive nodes after the timeout")
	}
}

// A broken stream is resumed after the lines that the client has received. Each task has a
// timestamp for its last received line, and the new request starts at the oldest of these
// timestamps. If any task has no lines yet, the request starts from the beginning.
func TestBrokenStreamIsResumed(t *testing.T) {
	tests := map[string]struct {
		lines []*logspb.LogMessage // from tasks a and b
		want  string
	}{
		"both tasks have lines": {[]*logspb.LogMessage{line("a", 30), line("b", 20)}, "n1:a+b tail -1 since 20"},
		"one task has no lines": {[]*logspb.LogMessage{line("a", 30)}, "n1:a+b tail -1"},
		"no task has lines":     {nil, "n1:a+b tail -1"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			k := newSubscriptionFixture(t, true)
			k.later(0)
			stream, ok := k.open("n1")
			if !ok {
				t.Fatal("no request was sent to the node")
			}
			if err := k.put(t.Context(), "n1", stream, &logspb.PublishLogsRequest{Messages: tt.lines}); err != nil {
				t.Fatal(err)
			}
			k.closed("n1", stream, false)
			k.takeRequests()
			if w, requested := k.later(time.Second), k.takeRequests(); w != "" || requested != tt.want {
				t.Errorf("warnings %q, requests %q, want %q", w, requested, tt.want)
			}
		})
	}
}

// Resuming a broken stream never fetches lines from before the client's own "since".
func TestResumeRespectsSinceOption(t *testing.T) {
	k := newSubscriptionFixture(t, true)
	k.req.Options.Since = timestamppb.New(time.Unix(50, 0))
	k.later(0)
	stream, _ := k.open("n1")
	for _, m := range []*logspb.LogMessage{line("a", 30), line("b", 20)} {
		if err := k.put(t.Context(), "n1", stream, &logspb.PublishLogsRequest{Messages: []*logspb.LogMessage{m}}); err != nil {
			t.Fatal(err)
		}
	}
	k.closed("n1", stream, false)
	k.takeRequests()
	k.later(time.Second)
	if requested := k.takeRequests(); requested != "n1:a+b tail -1 since 50" {
		t.Errorf("unexpected requests %q", requested)
	}
}

func TestDuplicateLinesAreDropped(t *testing.T) {
	k := newSubscriptionFixture(t, true)
	put := func(lines ...*logspb.LogMessage) string { return text(k.newLines("n1", lines)) }
	k.later(0)
	stream, _ := k.open("n1")
	if got := put(line("a", 1), line("c", 1), line("b", 1), line("a", 2)); got != "a1 b1 a2" {
		t.Errorf("forwarded %q, want no lines from a task on another node", got)
	}
	k.closed("n1", stream, false)
	if got := put(line("a", 1), line("a", 2), line("b", 2), line("a", 3)); got != "b2 a3" {
		t.Errorf("forwarded %q, want only lines that the client has not received", got)
	}
	if got := put(line("a", 2)); got != "" {
		t.Errorf("forwarded %q, want nothing", got)
	}
}

// Outside follow mode a broken stream is not resumed, so the client gets a warning.
func TestBrokenStreamWithoutFollowWarns(t *testing.T) {
	k := newSubscriptionFixture(t, false)
	k.later(0)
	one, _ := k.open("n1")
	two, _ := k.open("n2")
	k.closed("n1", one, false)
	if warning := <-k.warnings; warning != "node n1 disconnected while sending logs: the logs may be incomplete" {
		t.Errorf("warned %q", warning)
	}
	if k.isFinished() {
		t.Error("the subscription finished before n2 sent all its lines")
	}
	if k.closed("n2", two, true); !k.isFinished() {
		t.Error("the subscription did not finish")
	}
}

func TestPublishRequiresPendingRequest(t *testing.T) {
	k := newSubscriptionFixture(t, true)
	if _, ok := k.open("n1"); ok {
		t.Error("a node can publish before receiving a request")
	}
	k.later(0)
	if _, ok := k.open("n1"); !ok {
		t.Error("a node cannot publish after receiving a request")
	}
	for _, id := range []string{"n1", "n9"} {
		if _, ok := k.open(id); ok {
			t.Errorf("%s can publish more streams than were requested", id)
		}
	}
}

func TestCloseNotifiesAllRequestedNodes(t *testing.T) {
	k := newSubscriptionFixture(t, true, "n2")
	k.later(0)
	k.takeRequests()
	k.away = nil
	k.close()
	if got := k.takeRequests(); got != "n1:close, n2:close" {
		t.Errorf("unexpected notifications %q", got)
	}
	select {
	case <-k.done:
	default:
		t.Error("publishers were not notified that the subscription closed")
	}
}

func TestSearchingNodeDoesNotTimeOutEarly(t *testing.T) {
	withBroker(t, func(s *scene) {
		r := s.subscribe(&controlpb.SubscribeLogsRequest{TaskIds: []string{"a"}, Options: &logspb.LogOptions{Tail: -1, Grep: "a"}})
		stream := s.publish("n1")
		for _, req := range []*logspb.PublishLogsRequest{{Searching: true}, {Searching: true}, {Messages: []*logspb.LogMessage{line("a", 1)}}} {
			time.Sleep(responseTimeout - time.Second)
			if err := stream.Send(req); err != nil {
				s.t.Fatal(err)
			}
		}
		finish(s.t, stream)
		if lines, warnings, ended, err := r.view(); lines != "a1" || warnings != "" || !ended || err != nil {
			t.Errorf("lines %q, warnings %q, finished %v, error %v", lines, warnings, ended, err)
		}
	})
}

func TestEndlessSearchTimesOut(t *testing.T) {
	withBroker(t, func(s *scene) {
		r := s.subscribe(&controlpb.SubscribeLogsRequest{TaskIds: []string{"a"}, Options: &logspb.LogOptions{Tail: -1, Grep: "a"}})
		stream := s.publish("n1")
		for start := time.Now(); time.Since(start) < searchTimeout+2*responseTimeout; time.Sleep(responseTimeout / 2) {
			_ = stream.Send(&logspb.PublishLogsRequest{Searching: true})
		}
		if _, warnings, ended, _ := r.view(); warnings == "" || !ended {
			t.Errorf("warned %q, ended %v", warnings, ended)
		}
	})
}
