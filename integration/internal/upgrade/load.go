package upgrade

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// ServeUnderLoad creates a cluster of three managers and the given workers, all running program,
// and sends requests to a service through every node.
func ServeUnderLoad(t *testing.T, program string, workers int) (*fleet.Fleet, *fleet.Traffic) {
	t.Helper()
	rack := nodes.Build(t, nodes.Config{Nodes: 3 + workers, Spare: 1, Clients: 2})
	rack.Install(program, slices.Concat(rack.Nodes, rack.Spare)...)
	c := fleet.Make(rack, t, 3)
	c.Load(pack.Nginx("nginx:latest"), c.Nodes[0])
	c.Nodes[0].MustMuster("service", "create", "-q", "--replicas", "2", "--name", "web", "-p", "8111:80",
		"--update-monitor", "0s", "--drain-timeout", "1s", "nginx:latest")
	gently := load.Config{Clients: 2, Pause: 10 * time.Millisecond}
	return c, c.Request(c.Nodes, ":8111/quiet", gently, gently)
}

// routeUnderLoad adds a route to the service of [ServeUnderLoad], and sends requests to the proxy of every node.
func routeUnderLoad(c *fleet.Fleet) *fleet.Traffic {
	c.Nodes[0].MustMuster("service", "update", "-q", "--route-add", "host=*,tls=off", "web")
	for _, n := range c.Nodes {
		c.Eventually("the route to respond on "+n.Name, fleet.Converge, func() error {
			_, err := c.Clients[0].Get("http://" + n.Addr.String() + "/quiet")
			return err
		})
	}
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond, Status: http.StatusOK}
	return c.Request(c.Nodes, ":80/quiet", gently, gently)
}
