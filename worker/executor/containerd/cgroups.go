package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/cgroup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/images"
)

// nextParent returns the cgroup parent for a container's next process.
func (x *Executor) nextParent(id string) cgroup.Parent {
	x.mu.Lock()
	defer x.mu.Unlock()
	return cgroup.Parent(cmp.Or(x.parents[id], x.cfg.CgroupParent))
}

// currentParent returns the cgroup parent of a container's existing process.
func (x *Executor) currentParent(id string) cgroup.Parent {
	return x.nextParent(id).Locate(x.host.cgroups, id)
}

// cgroup is the task's cgroup, relative to the mount of the hierarchy.
func (x *Executor) cgroup(taskID string) string { return x.currentParent(taskID).Path(taskID) }

// cgroupTreeOf returns the cgroup tree that contains a container's cgroup. If the container's owner chose a cgroup
// parent, the tree excludes that parent, because muster must not change it.
func (x *Executor) cgroupTreeOf(id string) cgroup.Tree {
	parent := cgroup.Parent(x.cfg.CgroupParent)
	return cgroup.NewTree(x.host.cgroups, parent.Locate(x.host.cgroups, id))
}

// oomKilled reports whether a process of a container was OOM-killed, even after the container has exited.
func (x *Executor) oomKilled(id string) bool { return x.host.oomKilled(x.currentParent(id).Outer(id)) }

// stopOf returns the stop signal and the grace period of a container.
func stopOf(t *clusterpb.Task, img *images.Image) cgroup.Stop {
	c := pod.Main(t.GetSpec())
	sig, _ := spec.Signal(cmp.Or(c.GetStopSignal(), img.Config.StopSignal)) // 0 if it is unset or invalid
	return cgroup.Stop{Signal: cmp.Or(sig, syscall.SIGTERM), Grace: spec.StopGracePeriod(c)}
}

// TasksWithCgroup lists the tasks that have a cgroup below parent, whether or not containerd tracks
// them.
func TasksWithCgroup(parent string) (taskIDs []string, err error) {
	return inspectHost().containers(cgroup.Parent(parent))
}

func (h host) containers(parent cgroup.Parent) (ids []string, err error) {
	roots, err := h.hierarchies()
	for _, root := range roots {
		ids = append(ids, parent.IDs(root)...)
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// RemoveCgroups removes the tasks' parent cgroup from every hierarchy, once no task is left. It does nothing while the
// parent contains a build step, or a container that belongs to the node's other executor (see Config.Standalone). It
// never removes a slice, because systemd manages slices.
func (x *Executor) RemoveCgroups() error {
	parent := cgroup.Parent(x.cfg.CgroupParent)
	if parent == cgroup.DefaultSlice {
		parent = cgroup.DefaultPath // earlier releases used this path instead of the slice
	}
	if parent.IsSlice() {
		return nil
	}
	ids, err := x.host.containers(parent)
	if all := len(ids); err != nil || len(x.owned(ids)) < all {
		return err
	}
	roots, err := x.host.hierarchies()
	if err != nil {
		return err
	}
	var errs []error
	deadline := time.Now().Add(cgroupEmptyTimeout)
	for _, root := range roots {
		dir := filepath.Join(root, parent.Dir())
		if removeCgroup(filepath.Join(dir, cgroup.Builds), time.Time{}) != nil {
			continue // the builder removes this cgroup and the parent when it exits
		}
		if err := removeCgroup(dir, deadline); err != nil {
			errs = append(errs, fmt.Errorf("remove cgroup: %w", err))
		}
	}
	return errors.Join(errs...)
}

// cgroupEmptyTimeout is how long a cgroup may stay busy after its last process was killed. The kernel removes
// a process from the cgroup only after tearing it down.
const cgroupEmptyTimeout = 5 * time.Second

// removeCgroup removes a cgroup, if it exists, as soon as it is empty.
func removeCgroup(path string, deadline time.Time) error {
	for ; ; <-time.After(20 * time.Millisecond) {
		err := os.Remove(path)
		switch {
		case err == nil || !exists(path): // on a read-only mount, a missing path fails with EROFS
			return nil
		case !errors.Is(err, unix.EBUSY) || time.Now().After(deadline):
			return err
		}
	}
}
