package nodes

import (
	"os"
	"path/filepath"
)

// Install sets the muster binary that the daemons of the given nodes run from their next start. If a test will upgrade
// a node, the test must also call Install before the node's first start. Otherwise the daemon runs from another path
// and does not see the binary that is installed later.
func (r *Rack) Install(program string, on ...*Node) {
	r.t.Helper()
	for _, n := range on {
		n.program = filepath.Join(n.Dir, "muster")
		err := os.Symlink(program, n.program+".new")
		if err == nil {
			err = os.Rename(n.program+".new", n.program)
		}
		if err != nil {
			r.t.Fatalf("install %s on %s: %v", program, n.Name, err)
		}
	}
}
