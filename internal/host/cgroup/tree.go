package cgroup

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Tree manages the ancestors of the cgroups that runc creates. With cgroup v1 only Reserve has an effect.
type Tree struct {
	root   string
	parent Parent
	units  units
}

// NewTree returns the tree below parent in the hierarchy that is mounted at root.
func NewTree(root string, parent Parent) Tree { return Tree{root: root, parent: parent, units: bus{}} }

// protecting serializes the updates of a parent's memory settings, because tasks and standalone containers share the parent.
var protecting sync.Mutex //nolint:gochecknoglobals // it guards a file of the host

// Create creates the slice for a container's scope. It first removes any slice from an earlier run, which resets the
// counters. It does nothing unless the parent is a slice.
func (t Tree) Create(ctx context.Context, id string) error {
	if !t.parent.IsSlice() {
		return nil
	}
	if err := t.Remove(ctx, id, func() error { return nil }); err != nil {
		return err
	}
	return t.units.start(ctx, t.parent.slice(id))
}

// Propagate copies some settings of a container's cgroup to the cgroup's ancestors. Weights are relative to a
// cgroup's siblings, so they must be copied to the container's slice. The memory.low of each ancestor caps
// the container's memory.low, so memory.low must also be set on the ancestors. Call Propagate after runc has
// created or updated the cgroup.
func (t Tree) Propagate(ctx context.Context, id string) error {
	own := readShares(filepath.Join(t.root, t.parent.Path(id)))
	outer := readShares(filepath.Join(t.root, t.parent.Outer(id)))
	if !own.equal(outer) {
		// runc does not pass I/O weights to systemd, so set them on the scope too. Otherwise a daemon-reload
		// would reset them.
		if err := t.units.set(ctx, own.properties(), t.parent.slice(id), scope(id)); err != nil {
			return err
		}
	}
	if own.memoryLow == 0 && outer.memoryLow == 0 {
		return nil
	}
	return t.protect(ctx)
}

// Remove calls remove, which must remove a container's own cgroup. Remove then removes the container's slice, if there
// is one, and releases the container's memory protection.
func (t Tree) Remove(ctx context.Context, id string, remove func() error) error {
	outer := filepath.Join(t.root, t.parent.Outer(id))
	reserved := memoryLow(outer)
	if err := remove(); err != nil {
		return err
	}
	if t.parent.IsSlice() && exists(outer) {
		if err := t.units.stop(ctx, t.parent.slice(id)); err != nil {
			return err
		}
	}
	if reserved == 0 {
		return nil
	}
	return t.protect(ctx)
}

// protect sets the parent's memory.low to the sum of its children's memory.low values.
func (t Tree) protect(ctx context.Context) error {
	protecting.Lock()
	defer protecting.Unlock()
	dir := filepath.Join(t.root, t.parent.Dir())
	var sum uint64
	for _, name := range children(dir) {
		sum += memoryLow(filepath.Join(dir, name))
	}
	if sum == memoryLow(dir) {
		return nil
	}
	if t.parent.IsSlice() {
		return t.units.set(ctx, []dbus.Property{property("MemoryLow", sum)}, string(t.parent))
	}
	if file := filepath.Join(dir, "memory.low"); exists(file) { // the root cgroup has no memory.low and needs none
		return os.WriteFile(file, []byte(strconv.FormatUint(sum, 10)), 0)
	}
	return nil
}
