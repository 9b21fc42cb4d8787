package fleet

import (
	"context"
	"strconv"

	"github.com/muster/muster/integration/nodes"
)

// Inside gives access to a container's namespaces and files.
type Inside struct {
	*nodes.Namespace
	pid int
}

// Inside returns the first container on a node with a process whose command line starts with
// command.
func (f *Fleet) Inside(node *nodes.Node, command string) Inside {
	f.t.Helper()
	pids := f.PIDs(command)[node.Name]
	if len(pids) == 0 {
		f.t.Fatalf("no process on %s has a command line that starts with %q", node.Name, command)
	}
	return Inside{nodes.NamespaceOf(pids[0]), pids[0]}
}

// Run runs one of the container's own binaries inside it, as root, and returns its output.
func (in Inside) Run(ctx context.Context, name string, args ...string) (string, error) {
	return nodes.Output(ctx, "nsenter", append([]string{"--target", strconv.Itoa(in.pid), "--all", "--root", "--wd", "--", name}, args...)...)
}
