package nodes

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Kill powers the node off. Its link goes silent, all its processes are killed immediately, and its
// kernel state is lost. Only the state directory remains. A node with a [Disk] also loses the writes that are still
// in the page cache, and has no state directory until Start boots it again.
func (n *Node) Kill() {
	n.rack.t.Helper()
	if err := n.kill(); err != nil {
		n.rack.t.Fatalf("power %s off: %v", n.Name, err)
	}
}

func (n *Node) kill() error {
	if !n.exists() {
		return nil
	}
	if err := n.port.unplug(); err != nil {
		return err
	}
	// Stop the processes, so that they cannot react to the failing disk. They must not exit yet, because unmounting a
	// container's overlay syncs the disk.
	if _, err := signalAll(n.Processes, unix.SIGSTOP); err != nil {
		return err
	}
	if err := n.Disk.cutPower(); err != nil {
		return err
	}
	return n.destroy()
}

// destroy kills the node's processes and discards the state that a reboot would lose. Only the
// node's directory remains.
func (n *Node) destroy() error {
	sockets := n.shimSockets()
	// Kill before thawing, so that a process blocked on the disk dies as soon as the disk resumes.
	if _, err := signalAll(n.Processes, unix.SIGKILL); err != nil {
		return err
	}
	if err := errors.Join(n.Disk.thawIfFrozen(), thawCgroups(n.Cgroup())); err != nil {
		return err
	}
	err := killAll("the processes of "+n.Name, n.Processes)
	if err != nil {
		return err
	}
	errs := []error{unmountBelow(n.Dir), removeCgroups(n.Cgroup())}
	// Removing the run directory detaches the copies of its overlays in other mount namespaces. They use the disk.
	errs = append(errs, os.RemoveAll(n.RunDir()))
	errs = append(errs, n.Disk.release())
	for _, s := range sockets {
		if err := os.Remove(s); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	if n.exists() {
		// Delete the veth explicitly. The kernel destroys a namespace asynchronously, so the veth could otherwise
		// still exist when the node boots again.
		errs = append(errs, n.port.remove())
		_, del := output(exec.Command("ip", "netns", "del", n.Namespace.Name))
		errs = append(errs, del)
	}
	return errors.Join(append(errs, RouterOf(n).destroy())...)
}

// Isolate cuts the node off from everything, silently, as a broken switch does.
func (n *Node) Isolate() {
	n.rack.t.Helper()
	if err := n.port.unplug(); err != nil {
		n.rack.t.Fatalf("isolate %s: %v", n.Name, err)
	}
}

// Heal connects the node again after Isolate or Split.
func (n *Node) Heal() {
	n.rack.t.Helper()
	if err := n.port.plug(mainBridge); err != nil {
		n.rack.t.Fatalf("heal %s: %v", n.Name, err)
	}
}

// Split moves nodes to a separate network. Until they are healed, they reach each other but not the
// other nodes or any client.
func (r *Rack) Split(nodes ...*Node) {
	r.t.Helper()
	for _, n := range nodes {
		if err := n.port.plug(islandBridge); err != nil {
			r.t.Fatalf("split %s off: %v", n.Name, err)
		}
	}
}

// shimSockets finds the sockets of the node's shims. They are outside the node's directory if its path
// is too long for a socket address.
func (n *Node) shimSockets() []string {
	var sockets []string
	//nolint:errcheck // a directory that vanishes holds no shim any more
	filepath.WalkDir(n.RunDir(), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() == "rootfs" {
			return fs.SkipDir
		}
		if d.Name() != "bootstrap.json" {
			return nil
		}
		var params struct {
			Address string `json:"address"`
		}
		b, err := os.ReadFile(path)
		if err != nil || json.Unmarshal(b, &params) != nil {
			return nil
		}
		sockets = append(sockets, strings.TrimPrefix(params.Address, "unix://"))
		return nil
	})
	return sockets
}

// mountsBelow lists the mount points below dir, deepest first.
func mountsBelow(dir string) ([]string, error) {
	f, err := os.Open("/proc/thread-self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var points []string
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20) // an overlay of many layers has long options
	for lines.Scan() {
		// "ID PARENT MAJOR:MINOR ROOT POINT OPTIONS…", blanks in POINT escaped
		fields := strings.Fields(lines.Text())
		if len(fields) < 5 {
			continue
		}
		if point := strings.ReplaceAll(fields[4], `\040`, " "); strings.HasPrefix(point, dir+"/") {
			points = append(points, point)
		}
	}
	slices.Reverse(points)
	return points, lines.Err()
}

func unmountBelow(dir string) error {
	points, err := mountsBelow(dir)
	if err != nil {
		return fmt.Errorf("unmount below %s: %w", dir, err)
	}
	var errs []error
	for _, p := range points {
		if err := unix.Unmount(p, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			errs = append(errs, fmt.Errorf("unmount %s: %w", p, err))
		}
	}
	return errors.Join(errs...)
}
