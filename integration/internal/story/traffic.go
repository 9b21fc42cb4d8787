package story

import (
	"os"
	"strconv"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// MinRequests returns the minimum number of single-connection requests per step. It is
// MUSTER_REQUESTS, or 0 for no minimum.
func MinRequests() uint64 {
	n, err := strconv.ParseUint(os.Getenv("MUSTER_REQUESTS"), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// Step is a planned action, and the number of tasks that it stops.
type Step struct {
	Name  string
	Stops uint64
	Do    func()
}

// Clients returns the single-connection and keep-alive load configurations. If MUSTER_REQUESTS is set, it uses many
// clients, so that the test's duration depends on the host's speed and not on response latency.
func Clients() (single, kept load.Config) {
	if MinRequests() > 0 {
		// With this ratio, both groups of clients finish their requests at about the same time.
		return load.Config{Clients: 128}, load.Config{Clients: 80}
	}
	return load.Config{Clients: 8}, load.Config{Clients: 4}
}

// StartTraffic sends requests to the service at address (:PORT/PATH) through the nodes.
func StartTraffic(c *fleet.Fleet, through []*nodes.Node, address string) *fleet.Traffic {
	single, kept := Clients()
	return c.Request(through, address, single, kept)
}
