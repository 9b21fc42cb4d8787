package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestLoadedImageOutlivesItsNode loads an image without a registry on one node, and then loses that
// node permanently. The image must be replicated again and still run.
func TestLoadedImageOutlivesItsNode(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 4, 3)
	first := c.Nodes[0]
	// Load the image on a manager, because workers do not resolve image names.
	c.Load(pack.Busybox("busybox:latest"), c.Nodes[2])
	holders := func() (list []*nodes.Node) {
		for _, n := range c.Nodes {
			if strings.TrimSpace(n.MustMuster("image", "ls", "-q", "busybox")) != "" {
				list = append(list, n)
			}
		}
		return list
	}
	awaitTwoCopies := func() {
		t.Helper()
		c.Eventually("two nodes to store the image", time.Minute, func() error {
			if have := holders(); len(have) < 2 {
				return fmt.Errorf("%d nodes store the image", len(have))
			}
			return nil
		})
	}
	awaitTwoCopies()
	lost := c.Nodes[2]
	lost.Isolate()
	allNodes := c.Nodes
	defer func() { c.Nodes = allNodes }() // tear down the lost node with the others
	c.Nodes = append(c.Nodes[:2:2], c.Nodes[3])
	awaitTwoCopies()
	first.MustMuster("service", "create", "-q", "--replicas", "3", "--stop-grace-period", "1s", "--name", "idle", "busybox:latest", "sleep", "1000000")
	c.AwaitRunning("idle", 3, lost)
}
