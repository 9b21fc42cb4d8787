// Package enter accesses a running container's files, users, processes and network from the host.
// It runs nothing in the container, so it neither needs nor trusts anything in the image. It does
// not depend on containerd.
package enter

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
	"github.com/muster/muster/internal/volume/archive"
)

// Container is a handle to a container, based on its main process.
type Container struct {
	// Spec is the container's OCI spec.
	Spec *specs.Spec
	proc *os.File // /proc/PID; unaffected by PID reuse
}

// Open returns the container whose main process is pid. The caller must check afterward that the
// container is still running, because the PID might have been reused.
func Open(pid uint32, spec *specs.Spec) (*Container, error) {
	proc, err := os.Open(fmt.Sprintf("/proc/%d", pid))
	if err != nil {
		return nil, fmt.Errorf("find the container's process: %w", err)
	}
	return &Container{Spec: spec, proc: proc}, nil
}

// Close releases the handle. Roots and connections stay open.
func (c *Container) Close() error { return c.proc.Close() }

// namespace returns a namespace path that other processes can also open. It is valid until Close.
func (c *Container) namespace(name string) string {
	return fmt.Sprintf("/proc/%d/fd/%d/ns/%s", os.Getpid(), c.proc.Fd(), name)
}

// Namespaces returns the namespaces for a second container that joins this container. The second container shares every
// namespace except the mount and cgroup namespaces. The returned paths are valid until Close.
func (c *Container) Namespaces() (shared []specs.LinuxNamespace) {
	for _, n := range c.Spec.Linux.Namespaces {
		switch n.Type {
		case specs.MountNamespace, specs.CgroupNamespace:
		case specs.UserNamespace: // keep the spec's path: runc treats a /proc/PID path as that process's own namespace
		case specs.NetworkNamespace:
			n.Path = c.namespace("net")
		default:
			n.Path = c.namespace(string(n.Type))
		}
		shared = append(shared, n)
	}
	return shared
}

// inNamespace calls f on a thread that is in one of the container's namespaces.
func (c *Container) inNamespace(name string, f func() error) error {
	ns, err := os.Open(c.namespace(name))
	if err != nil {
		return fmt.Errorf("find the container's namespace: %w", err)
	}
	defer ns.Close()
	return thread.Disposable(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil { // otherwise all threads share one root directory
			return os.NewSyscallError("unshare", err)
		}
		if err := unix.Setns(int(ns.Fd()), 0); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return f()
	})
}

// Root opens the root of the container's mount namespace. /proc/PID/root would be a different
// directory if the process calls chroot, as HAProxy does.
func (c *Container) Root() (archive.Root, error) {
	root := archive.Root{IDs: c.ids()}
	err := c.inNamespace("mnt", func() (err error) {
		root.Dir, err = os.Open("/")
		return err
	})
	return root, err
}

func (c *Container) ids() archive.IDRange {
	if m := c.Spec.Linux.UIDMappings; len(m) > 0 {
		return archive.IDRange{First: int(m[0].HostID), Size: int(m[0].Size)}
	}
	return archive.IDRange{}
}

// Dial connects to IP:PORT from the container's network namespace.
func (c *Container) Dial(ctx context.Context, addr string) (conn *net.TCPConn, err error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	err = c.inNamespace("net", func() (err error) {
		conn, err = new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPort{}, to)
		return err
	})
	return conn, err
}
