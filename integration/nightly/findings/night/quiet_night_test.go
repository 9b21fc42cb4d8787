package night

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/internal/upgrade"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// nightLog is a receiver that logs each notification, and records the starts as "SEVERITY CODE SUBJECT".
type nightLog struct {
	t *testing.T

	mu      sync.Mutex
	started []string
}

const stagedError = "error no-node-fits unplaceable"

func (l *nightLog) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var message struct {
		Findings []struct {
			Status, Severity, Code, Cause string
			Subject                       struct{ Name string }
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		l.t.Logf("incomplete message: %v", err) // the leader may stop while it sends
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range message.Findings {
		line := f.Severity + " " + f.Code + " " + f.Subject.Name
		l.t.Logf("%s   %s %s: %s", time.Now().Format(time.TimeOnly), f.Status, line, f.Cause)
		if f.Status != "started" {
			continue
		}
		l.started = append(l.started, line)
		if f.Severity == "error" && line != stagedError {
			l.t.Errorf("planned work has sent %s", line)
		}
	}
}

func (l *nightLog) expect(line string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.started, line) {
		return fmt.Errorf("%q is not among %q", line, l.started)
	}
	return nil
}

// TestQuietNight checks that rolling reboots, daemon upgrades and deploys send no error. It runs for the duration in
// MUSTER_NIGHT, or for 30 minutes.
func TestQuietNight(t *testing.T) {
	t.Parallel()
	length, err := time.ParseDuration(cmp.Or(os.Getenv("MUSTER_NIGHT"), "30m"))
	if err != nil {
		t.Fatalf("MUSTER_NIGHT: %v", err)
	}
	next, rack := upgrade.NextProgram(t), nodes.Build(t, nodes.Config{Nodes: 4})
	rack.Install(filepath.Join(needs.Runtime(t, "muster"), "muster"), rack.Nodes...)
	c := fleet.Make(rack, t, 3)
	c.Load(pack.Nginx("nginx:latest"))
	first, received := c.Nodes[0], &nightLog{t: t}
	l, err := c.Clients[0].Listen(t.Context(), c.Clients[0].Addr.String()+":80")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: received}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	first.MustMuster("notify", "add", "night", "--url", "http://"+l.Addr().String())
	first.MustMuster("service", "create", "-q", "--name", "web", "--replicas", "3", "-p", "8111:80", "--route", "host=web.test,port=80,tls=off", "nginx:latest")
	first.MustMuster("service", "create", "-q", "--name", "agent", "--mode", "global", "nginx:latest")

	steps := nightSteps(t, c, next)
	for i, end := 0, time.Now().Add(length); i == 0 || time.Now().Before(end); i++ {
		s := steps[i%len(steps)]
		t.Logf("%s %s", time.Now().Format(time.TimeOnly), s.Name)
		s.Do()
		c.AwaitReady(len(c.Nodes))
		c.AwaitRunning("web", 3)
		c.AwaitRunning("agent", len(c.Nodes))
		time.Sleep(30 * time.Second) // longer than the delays of the findings that a step could cause
	}

	first.MustMuster("service", "create", "-d", "--name", "unplaceable", "--constraint", "node.labels.a==b", "nginx:latest")
	c.Eventually("a real error and the warning of a reboot", 2*time.Minute, func() error {
		return errors.Join(received.expect(stagedError), received.expect("warning host-shut-down "+c.Nodes[3].Name))
	})
}

// nightSteps returns one round of planned work, which starts with the worker's reboot. Only the first round changes the
// version.
func nightSteps(t *testing.T, c *fleet.Fleet, next string) (steps []story.Step) {
	t.Helper()
	first := c.Nodes[0]
	absence := func(n *nodes.Node, stop func(), d time.Duration) func() {
		return func() {
			stop()
			time.Sleep(d)
			n.Start()
		}
	}
	deploy := func(service string) func() {
		return func() { first.MustMuster("service", "update", "-q", "--force", service) }
	}
	between := []story.Step{
		{Name: "deploy web", Do: deploy("web")},
		{Name: "upgrade the daemons", Do: func() {
			c.Install(next, c.Nodes...)
			first.MustMuster("swarm", "upgrade", "--monitor", "0s")
			upgrade.AwaitVersion(t, c, next, c.Nodes...)
		}},
		{Name: "deploy agent", Do: deploy("agent")},
		{Name: "stop a daemon until its node is down", Do: absence(c.Nodes[1], c.Nodes[1].Stop, 45*time.Second)},
	}
	for i, n := range slices.Backward(c.Nodes) {
		steps = append(steps, story.Step{Name: "reboot " + n.Name, Do: absence(n, n.Shutdown, 30*time.Second)}, between[len(between)-1-i])
	}
	return steps
}
