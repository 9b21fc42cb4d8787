package findings

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// TestEventsSurviveLeaderFailures checks that watchers on every manager see each event once and in order
// while leaders are partitioned and crash. The events must survive a crash of all managers.
func TestEventsSurviveLeaderFailures(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 0)
		after := strconv.FormatUint(c.Service("web").GetVersion(), 10)
		var (
			mu        sync.Mutex
			followers sync.WaitGroup
		)
		seen := make(map[string]string)
		following, stop := context.WithCancel(ctx)
		defer followers.Wait()
		defer stop()
		for _, m := range c.Managers() {
			api := eventspb.NewEventServiceClient(c.On(m))
			request := &eventspb.WatchEventsRequest{After: &eventspb.Position{Index: c.Service("web").GetVersion()}, Filters: []string{"service=web"}}
			followers.Go(func() {
				err := client.FollowEvents(following, api, request, func(r *eventspb.WatchEventsResponse) error {
					mu.Lock()
					defer mu.Unlock()
					for _, e := range r.GetEvents() {
						seen[m.Name] += event.FormatPosition(e.GetPosition()) + " " + e.GetAction() + " " + e.GetId() + "\n"
					}
					return nil
				}, nil)
				if following.Err() == nil {
					t.Errorf("the event stream on %s ended early: %v", m.Name, err)
				}
			})
		}
		scenario.Scale(ctx, t, c, "web", 1)
		c.Isolate(c.Leader())
		scenario.Scale(ctx, t, c, "web", 2)
		c.Heal()
		crashed := c.Leader()
		c.Crash(crashed)
		scenario.Scale(ctx, t, c, "web", 3)
		c.Restart(crashed)
		c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })

		past := func() string {
			return scenario.PastEvents(ctx, t, c.Leader(), "{{.Position}} {{.Action}} {{.ID}}", "--after", after, "-f", "service=web")
		}
		want := past()
		if strings.Count(want, " update "+c.Service("web").GetId()) != 3 {
			t.Errorf("want three updates of the service:\n%s", want)
		}
		c.Eventually("every event stream to deliver\n"+want, func() bool {
			mu.Lock()
			defer mu.Unlock()
			return strings.HasPrefix(seen["m1"], want) && strings.HasPrefix(seen["m2"], want) && strings.HasPrefix(seen["m3"], want)
		})

		managers := c.Managers()
		for _, m := range managers {
			c.Crash(m)
		}
		for _, m := range managers {
			c.Restart(m)
		}
		if got := past(); !strings.HasPrefix(got, want) {
			t.Errorf("after a restart of all managers:\n%s\nwant:\n%s", got, want)
		}
	})
}

// TestNodeReportsOnlyItsOwnTasks checks that a node can report events only for its own tasks. Each
// event is recorded once, under the node's or a user's name, and reports are rate-limited.
func TestNodeReportsOnlyItsOwnTasks(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		svc := c.CreateService("web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		own, other := c.Serving("web")[0], c.Serving("web")[1]
		w := c.Node(own.GetNodeId())
		credentials, err := w.Credentials()
		if err != nil {
			t.Fatal(err)
		}
		conn, err := w.Connect(c.Leader(), credentials)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		api := eventspb.NewEventServiceClient(conn)
		report := &eventspb.ReportEventsRequest{Dropped: 10, Notes: []*eventspb.Note{
			{Type: event.Task, Id: own.GetId(), Action: "kill", Origin: &eventspb.Origin{User: "root", NodeId: c.Leader().ID}},
			{Type: event.Task, Id: own.GetId(), Action: "kill", Origin: &eventspb.Origin{Component: "scheduler"}},
			{Type: event.Task, Id: other.GetId(), Action: "kill"},
			{Type: event.Task, Id: own.GetId(), Action: event.Die},
			{Type: event.Task, Id: "gone", Action: "kill"},
			{Type: event.Service, Id: svc.GetId(), Action: "kill"},
		}}
		for i := 0; err == nil && i < 100; i++ {
			_, err = api.ReportEvents(call.WithRequestID(ctx, "again"), report)
		}
		if !errdefs.IsResourceExhausted(err) {
			t.Errorf("flooding with reports: %v, want resource exhausted", err)
		}
		got := scenario.PastEvents(ctx, t, c.Leader(), "{{.Type}} {{.Action}}{{.Actor.Attributes.count}} {{.Actor.Attributes.by}}", "-f", "event=kill", "-f", "event=drop")
		if want := fmt.Sprintf("task kill root@m1\ntask kill node/%s\nnode kill node/%[1]s\nnode drop13 node/%[1]s\n", w.Name); got != want {
			t.Errorf("events:\n%swant:\n%s", got, want)
		}
	})
}

// TestWaitForATaskThatNeverStarts checks that "muster wait" fails. If it exited with status 0, a script would conclude
// that the task succeeded.
func TestWaitForATaskThatNeverStarts(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		m := c.Leader()
		c.CreateService("web", 1)
		c.Eventually("a task", func() bool { return len(c.Tasks("web")) == 1 })
		waited := make(chan cluster.Output)
		go func() { waited <- m.Muster(ctx, "wait", "web.1") }()
		time.Sleep(time.Second) // let the command start waiting
		scenario.Scale(ctx, t, c, "web", 0)
		if out := <-waited; out.Status != 1 || out.Out != "" || !strings.Contains(out.Err, "stopped without an exit code") {
			t.Errorf("wait: %+v", out)
		}
	})
}
