// Package enter looks into a running container from its node: at its files, users,
// processes and network. It runs nothing in the container, and so needs nothing of the
// image and trusts nothing in it. It knows no containerd.
package enter

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/archive"
	"github.com/muster/muster/internal/thread"
)

// Container is a container, held by its first process.
type Container struct {
	// Spec is what it was made from.
	Spec *specs.Spec
	proc *os.File // /proc/PID, which does not pass to another process with the pid
}

// Open returns the container whose first process has that pid. The caller checks
// afterwards that the container still runs, as the pid might have been reused.
func Open(pid uint32, spec *specs.Spec) (*Container, error) {
	proc, err := os.Open(fmt.Sprintf("/proc/%d", pid))
	if err != nil {
		return nil, fmt.Errorf("find the container's process: %w", err)
	}
	return &Container{Spec: spec, proc: proc}, nil
}

// Close lets go of the container. Roots and connections stay open.
func (c *Container) Close() error { return c.proc.Close() }

// namespace returns a path of a namespace that other processes can open too, until Close.
func (c *Container) namespace(name string) string {
	return fmt.Sprintf("/proc/%d/fd/%d/ns/%s", os.Getpid(), c.proc.Fd(), name)
}

// Namespaces returns those of a second container that shares all but mounts and cgroups
// with this one. They are valid until Close.
func (c *Container) Namespaces() (shared []specs.LinuxNamespace) {
	for _, n := range c.Spec.Linux.Namespaces {
		switch n.Type {
		case specs.MountNamespace, specs.CgroupNamespace:
		case specs.UserNamespace: // it has a path already, and runc takes one in /proc/PID for that process's own
		case specs.NetworkNamespace:
			n.Path = c.namespace("net")
		default:
			n.Path = c.namespace(string(n.Type))
		}
		shared = append(shared, n)
	}
	return shared
}

// in calls f on a thread that is in one of the container's namespaces.
func (c *Container) in(name string, f func() error) error {
	ns, err := os.Open(c.namespace(name))
	if err != nil {
		return fmt.Errorf("find the container's namespace: %w", err)
	}
	defer ns.Close()
	return thread.Disposable(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil { // threads share their root otherwise
			return os.NewSyscallError("unshare", err)
		}
		if err := unix.Setns(int(ns.Fd()), 0); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return f()
	})
}

// Root opens the root of the container's mount namespace. /proc/PID/root would be another
// directory for a program that calls chroot, as HAProxy does.
func (c *Container) Root() (archive.Root, error) {
	root := archive.Root{IDs: c.ids()}
	err := c.in("mnt", func() (err error) {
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
	err = c.in("net", func() (err error) {
		conn, err = new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPort{}, to)
		return err
	})
	return conn, err
}
