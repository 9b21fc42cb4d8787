package load

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestNoFalseFindings polls the findings of a healthy cluster that serves requests. Each minute has a planned action.
func TestNoFalseFindings(t *testing.T) {
	const minutes = 30
	c := fleet.Start(t, 4, 3)
	c.DeployTopology()
	c.Load(pack.Nginx("nginx:latest"))
	first, worker := c.Nodes[0], c.Nodes[3]
	first.MustMuster("service", "create", "-q", "--name", "web", "--replicas", "4", "-p", "8111:80", "nginx")
	clients := load.Config{Clients: 2, Pause: 10 * time.Millisecond}
	traffic := c.Request(c.Nodes, ":8111/", clients, clients)
	actions := []func(){
		func() { first.MustMuster("service", "update", "-d", "--force", "web") },
		func() { first.MustMuster("service", "scale", "-d", "web=6") },
		func() { first.MustMuster("node", "update", "--availability", "drain", worker.Name) },
		func() { first.MustMuster("node", "update", "--availability", "active", worker.Name) },
		func() { first.MustMuster("service", "scale", "-d", "web=4") },
		func() { worker.Restart() },
	}
	poll := time.NewTicker(2 * time.Second)
	defer poll.Stop()
	for minute := range minutes {
		actions[minute%len(actions)]()
		for end := time.Now().Add(time.Minute); time.Now().Before(end); <-poll.C {
			if found := first.MustMuster("findings", "--format", "{{.Code}} {{.Subject}}: {{.Cause}}"); found != "" {
				t.Errorf("minute %d: %s", minute, found)
			}
		}
	}
	traffic.None()
}
