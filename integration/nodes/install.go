package nodes

import (
	"os"
	"path/filepath"
)

// Install makes a build of muster the one that the node's daemon runs from its next start
// on. Call it before the first start too: only then does the daemon see later calls.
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
