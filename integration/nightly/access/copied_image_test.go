package access

import (
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestRootMountsHostPathWithCopiedImage checks that the copies of an image that root loaded on a manager are as trusted
// as the original. One worker gets its copy as the image's replica, and the other for a task.
func TestRootMountsHostPathWithCopiedImage(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	c.Load(pack.Nginx("nginx:latest"), c.Nodes[0])
	c.Nodes[0].MustMuster("service", "create", "-q", "--mode", "global", "nginx:latest")
	for _, worker := range c.Nodes[1:] {
		worker.MustMuster("run", "--rm", "-v", t.TempDir()+":/host", "--entrypoint", "nginx", "nginx:latest", "-v")
	}
}
