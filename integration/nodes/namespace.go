package nodes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Namespace is a network namespace: a named namespace of a rack, or a process's namespace.
type Namespace struct {
	// Name is the name that `ip netns` lists.
	Name string

	process int    // owning process; 0 for a named namespace
	path    string // set for a task's namespace
}

// NamespaceOfTask is the network namespace of a task on a node.
func NamespaceOfTask(n *Node, id string) *Namespace {
	return &Namespace{Name: "of task " + id, path: filepath.Join(n.RunDir(), "netns", id)}
}

// NamespaceOf returns the network namespace of a process, such as a task.
func NamespaceOf(pid int) *Namespace {
	return &Namespace{Name: fmt.Sprintf("of process %d", pid), process: pid}
}

// Path returns the path of the namespace file.
func (n *Namespace) Path() string {
	if n.path != "" {
		return n.path
	}
	if n.process != 0 {
		return fmt.Sprintf("/proc/%d/ns/net", n.process)
	}
	return filepath.Join("/run/netns", n.Name)
}

// exists reports whether the namespace exists.
func (n *Namespace) exists() bool {
	_, err := os.Stat(n.Path())
	return err == nil
}

// inode identifies the namespace as /proc/PID/ns/net does: "net:[4026531840]".
func (n *Namespace) inode() (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(n.Path(), &st); err != nil {
		return "", fmt.Errorf("namespace %s: %w", n.Name, err)
	}
	return fmt.Sprintf("net:[%d]", st.Ino), nil
}

// Do calls f on a thread that is in the namespace. Sockets created there stay in the namespace. f
// must create them on the calling goroutine.
func (n *Namespace) Do(f func() error) error {
	leave, err := n.enter()
	if err != nil {
		return err
	}
	err = f()
	if back := leave(); back != nil {
		return errors.Join(err, back)
	}
	return err
}

// enter locks the goroutine to its thread and moves the thread into the namespace, until the returned
// function is first called.
func (n *Namespace) enter() (leave func() error, err error) {
	target, err := os.Open(n.Path())
	if err != nil {
		return nil, err
	}
	defer target.Close()
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	leave = sync.OnceValue(func() error {
		defer home.Close()
		if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
			// The thread is unusable: it stays locked and exits with its goroutine.
			return fmt.Errorf("leave namespace %s: %w", n.Name, err)
		}
		runtime.UnlockOSThread()
		return nil
	})
	if err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, errors.Join(fmt.Errorf("enter namespace %s: %w", n.Name, err), leave())
	}
	return leave, nil
}

// Dial connects from within the namespace. The host of addr is an IP address.
func (n *Namespace) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return n.DialFrom(ctx, nil, network, addr)
}

// DialFrom is Dial from a local address.
func (n *Namespace) DialFrom(ctx context.Context, local net.Addr, network, addr string) (net.Conn, error) {
	leave, err := n.enter()
	if err != nil {
		return nil, err
	}
	defer func() { _ = leave() }() // needed if no socket was created; the dial error takes precedence
	// Unlock the thread as soon as the socket is created, because on a busy host a goroutine that waits on a locked
	// thread is slow to wake.
	d := net.Dialer{LocalAddr: local, Control: func(string, string, syscall.RawConn) error { return leave() }}
	return d.DialContext(ctx, network, addr)
}

// Listen listens within the namespace on a tcp address.
func (n *Namespace) Listen(ctx context.Context, addr string) (l net.Listener, err error) {
	err = n.Do(func() error {
		var c net.ListenConfig
		l, err = c.Listen(ctx, "tcp", addr)
		return err
	})
	return l, err
}

// HTTP returns a client whose connections originate in the namespace. It keeps connections alive
// unless reuse is false.
func (n *Namespace) HTTP(reuse bool) *http.Client {
	return &http.Client{
		Timeout: 10 * time.Second,
		Transport: &http.Transport{
			DialContext:         n.Dial,
			DisableKeepAlives:   !reuse,
			MaxIdleConnsPerHost: 64,
		},
	}
}

// Command prepares a command that runs in the namespace.
func (n *Namespace) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nsenter", append([]string{"--net=" + n.Path(), "--", name}, args...)...)
}

// Output runs a command in the namespace and returns its stdout. The error includes its stderr.
func (n *Namespace) Output(ctx context.Context, name string, args ...string) (string, error) {
	return output(n.Command(ctx, name, args...))
}

// Output runs a command on this host and returns its stdout. The error includes its stderr.
func Output(ctx context.Context, name string, args ...string) (string, error) {
	return output(exec.CommandContext(ctx, name, args...))
}

// output runs cmd. The error includes the command line and its stderr.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return string(out), fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return string(out), nil
}
