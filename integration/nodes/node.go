package nodes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	startTimeout   = 30 * time.Second
	stopTimeout    = 60 * time.Second
	commandTimeout = 3 * time.Minute
)

// errExit0 describes an unexpected daemon exit with status 0.
var errExit0 = errors.New("exit status 0")

// Node is a host in the cluster.
type Node struct {
	Namespace
	// Name is the node's name in the cluster: node1, node2, …
	Name string
	// Addr and Addr6 are its addresses on the rack's network.
	Addr, Addr6 netip.Addr
	// Dir contains all of the node's files.
	Dir string
	// Disk holds the node's state directory; see Config.Disk.
	Disk *Disk

	rack   *Rack
	number int
	port   port
	base   Inventory
	// program is the binary that the daemon runs instead of the rack's muster; see SkewClock.
	program string
	// flags are the flags of the last Restart.
	flags []string
}

func (r *Rack) newNode(i int) *Node {
	short := fmt.Sprintf("n%d", i)
	n := &Node{
		Namespace: r.namespace(short),
		Name:      fmt.Sprintf("node%d", i),
		Addr:      r.addr(i), Addr6: r.addr6(i),
		Dir:  filepath.Join(r.Dir, short),
		rack: r, number: i, port: port{r.wire, short},
	}
	n.Disk = &Disk{image: filepath.Join(n.Dir, "disk.img"), point: n.StateDir()}
	return n
}

// StateDir returns the directory for daemon state that survives a reboot.
func (n *Node) StateDir() string { return filepath.Join(n.Dir, "state") }

// RunDir returns the daemon's runtime directory, which a reboot empties.
func (n *Node) RunDir() string { return filepath.Join(n.Dir, "run") }

// Socket returns the path of the daemon's command socket.
func (n *Node) Socket() string { return filepath.Join(n.RunDir(), "muster.sock") }

// LogFile returns the path of the daemon's log, which covers all its runs.
func (n *Node) LogFile() string { return filepath.Join(n.Dir, "daemon.log") }

// Cgroup returns the parent cgroup of the node's containers.
func (n *Node) Cgroup() string { return n.rack.cgroup() + "/" + filepath.Base(n.Dir) }

// DaemonCommand is the default of Config.Command.
func DaemonCommand(n *Node) []string {
	command := []string{filepath.Join(n.rack.config.Bin, "muster"), "daemon"}
	if n.program != "" {
		command = []string{n.program, "daemon", "--bin-dir", n.rack.config.Bin}
	}
	return slices.Concat(command, []string{
		"--name", n.Name,
		"--state-dir", n.StateDir(),
		"--run-dir", n.RunDir(),
		"--cgroup-parent", n.Cgroup(),
	}, n.rack.config.Flags, n.flags)
}

// containerdSocket is where the daemon's containerd listens.
func (n *Node) containerdSocket() string {
	return filepath.Join(n.RunDir(), "containerd", "containerd.sock")
}

// checkListening returns nil when the daemon accepts connections.
func (n *Node) checkListening() error {
	conn, err := net.DialTimeout("unix", n.Socket(), time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

// boot sets up the node's kernel state as it is before anything is started.
func (n *Node) boot() error {
	if err := n.connect(); err != nil {
		return err
	}
	for _, dir := range []string{n.StateDir(), n.RunDir()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := n.Disk.mount(); err != nil {
		return err
	}
	if err := systemdOf(n).setState("running"); err != nil {
		return err
	}
	base, err := n.inventory()
	n.base = base
	return err
}

// Start starts the node's daemon, after a reboot if the node was powered off,
// and returns when it is up.
func (n *Node) Start() {
	n.rack.t.Helper()
	if err := n.start(); err != nil {
		n.rack.t.Fatalf("%v", err)
	}
}

func (n *Node) start() error {
	if !n.exists() {
		if err := n.boot(); err != nil {
			return fmt.Errorf("boot %s: %w", n.Name, err)
		}
	}
	log, err := os.OpenFile(n.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	defer log.Close()
	cmd, err := n.daemon(context.Background())
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(cmd.Environ(), "GOTRACEBACK=all", "PATH="+string(systemdOf(n))+":"+os.Getenv("PATH"))
	// Use a separate session, so that an interrupt on the test's or demo's terminal does not reach
	// the daemon.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }() // returns when the process exits, at the latest when destroy kills it

	return poll(n.Name+" to be up", startTimeout, func() error {
		select {
		case err := <-done:
			done <- err
			return fmt.Errorf("the daemon exited: %w; log tail:\n%s", cmp.Or(err, errExit0), n.LogTail(30))
		default:
			return n.rack.config.Ready(n)
		}
	})
}

// daemon prepares a run of the node's daemon. crun is selected in the environment, so that a flag can override it.
func (n *Node) daemon(ctx context.Context) (*exec.Cmd, error) {
	argv := n.rack.config.Command(n)
	if n.rack.mountNamespace != nil {
		path, err := n.rack.mountNamespace()
		if err != nil {
			return nil, fmt.Errorf("start %s: %w", n.Name, err)
		}
		argv = append([]string{"nsenter", "--mount=" + path, "--"}, argv...)
	}
	cmd := n.Command(ctx, argv[0], argv[1:]...)
	if n.rack.crun != "" {
		cmd.Env = append(os.Environ(), "MUSTER_OCI_RUNTIME="+n.rack.crun)
	}
	return cmd, nil
}

// Restart stops the daemon and starts it with the given flags in addition to the rack's.
func (n *Node) Restart(flags ...string) {
	n.rack.t.Helper()
	n.Stop()
	n.flags = flags
	n.Start()
}

// FailedStart runs a daemon that is expected to fail at startup, and returns its stderr.
func FailedStart(n *Node) string {
	n.rack.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	cmd, err := n.daemon(ctx)
	if err != nil {
		n.rack.t.Fatalf("%v", err)
	}
	res, err := n.Run(cmd)
	if err != nil || res.Exit <= 0 {
		n.rack.t.Fatalf("the daemon of %s did not fail at startup as expected: %v, %+v", n.Name, err, res)
	}
	return res.Stderr
}

// Stop sends SIGTERM to the daemon and waits for it to exit. The processes that it manages keep
// running.
func (n *Node) Stop() {
	n.rack.t.Helper()
	if err := n.signalDaemon(unix.SIGTERM, stopTimeout); err != nil {
		n.rack.t.Fatalf("stop %s: %v", n.Name, err)
	}
}

// KillDaemon kills only the daemon, with SIGKILL.
func (n *Node) KillDaemon() {
	n.rack.t.Helper()
	if err := n.signalDaemon(unix.SIGKILL, stopTimeout); err != nil {
		n.rack.t.Fatalf("kill the daemon of %s: %v", n.Name, err)
	}
}

// KillContainerd kills only the node's containerd, with SIGKILL.
func (n *Node) KillContainerd() {
	n.rack.t.Helper()
	p, err := n.Process("containerd")
	if err == nil {
		err = signal(p, unix.SIGKILL, stopTimeout)
	}
	if err != nil {
		n.rack.t.Fatalf("kill the containerd of %s: %v", n.Name, err)
	}
}

func (n *Node) signalDaemon(sig unix.Signal, timeout time.Duration) error {
	argv := n.rack.config.Command(n)
	p, err := n.Process(filepath.Base(argv[0]), argv[1])
	if err != nil {
		return err
	}
	return signal(p, sig, timeout)
}

// signal sends sig and waits until the process is gone.
func signal(p Process, sig unix.Signal, timeout time.Duration) error {
	if err := unix.Kill(p.PID, sig); err != nil {
		return err
	}
	return poll(fmt.Sprintf("process %d to exit: %s", p.PID, p), timeout, func() error {
		if now, err := readProcess(p.PID); err == nil && now.Parent == p.Parent {
			return errors.New("the process is still running")
		}
		// Wait for all threads, because the listening sockets accept connections until the last thread exits.
		if threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.PID)); err == nil && len(threads) > 1 {
			return fmt.Errorf("%d of its threads are still running", len(threads))
		}
		return nil
	})
}

// Processes lists every process of the node, including those in containers.
func (n *Node) Processes() ([]Process, error) { return processesOf(n.Namespace, n.Cgroup()) }

// Process finds the node's process that runs the binary name with the leading arguments args, such
// as Process("muster", "daemon").
func (n *Node) Process(name string, args ...string) (Process, error) {
	all, err := n.Processes()
	if err != nil {
		return Process{}, err
	}
	for _, p := range all {
		if p.runs(name, args...) {
			return p, nil
		}
	}
	return Process{}, fmt.Errorf("no process on %s runs %s: %w", n.Name, strings.Join(append([]string{name}, args...), " "), os.ErrNotExist)
}

// Result is the output and exit status of a command.
type Result struct {
	Stdout, Stderr string
	// Exit is the exit status, -1 when a signal ended the command.
	Exit int
}

// Muster runs the client on the node, against its own daemon.
func (n *Node) Muster(args ...string) Result {
	n.rack.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	res, err := n.Run(n.MusterCommand(ctx, args...))
	if err != nil {
		n.rack.t.Fatalf("muster %s on %s: %v", strings.Join(args, " "), n.Name, err)
	}
	return res
}

// MustMuster is like Muster, but fails the test unless the command exits with 0. It returns stdout.
func (n *Node) MustMuster(args ...string) string {
	n.rack.t.Helper()
	res := n.Muster(args...)
	if res.Exit != 0 {
		n.rack.t.Fatalf("muster %s on %s: exit %d\n%s%s", strings.Join(args, " "), n.Name, res.Exit, res.Stdout, res.Stderr)
	}
	return res.Stdout
}

// MusterCommand prepares a run of the client on the node, for callers that need to control its
// input, output or termination.
func (n *Node) MusterCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := n.Command(ctx, filepath.Join(n.rack.config.Bin, "muster"), args...)
	cmd.Env = append(os.Environ(), "MUSTER_HOST=unix://"+n.Socket())
	return cmd
}

// Run runs a prepared command. It returns an error only if the command could not be run.
func (n *Node) Run(cmd *exec.Cmd) (Result, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		return Result{}, err
	}
	return Result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}, nil
}

// LogTail is the last lines of the daemon's log.
func (n *Node) LogTail(lines int) string {
	b, err := os.ReadFile(n.LogFile())
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(b), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
