package containerd

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/defaults"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/worker/supervise"
)

// stopGrace is how long containerd may take to stop. It does not have to wait for containers, because
// their shims own them.
const stopGrace = 5 * time.Second

// ManagedConfig specifies the directories of a managed containerd.
type ManagedConfig struct {
	// BinDir contains containerd, containerd-shim-runc-v2 and runc.
	BinDir string
	// StateDir stores images and snapshots. RunDir stores the socket and other state that does not
	// survive a reboot.
	StateDir string
	RunDir   string
	Log      *slog.Logger
}

// Managed is a containerd that muster configures and keeps running. It
// outlives the daemon; the next daemon takes it over.
type Managed struct {
	cfg   ManagedConfig
	child *supervise.Child
	// damage is the result of the last checkDatabases.
	damage atomic.Pointer[error]
	// exits records the exit statuses before each start. It may be nil.
	exits *Executor
}

// NewManaged writes the configuration of a managed containerd. Nothing runs until Run is called.
func NewManaged(cfg ManagedConfig) (*Managed, error) {
	program := filepath.Join(cfg.BinDir, "containerd")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("find containerd (make build builds it): %w", err)
	}
	for _, dir := range []string{cfg.StateDir, cfg.RunDir} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return nil, fmt.Errorf("create containerd directory: %w", err)
		}
	}
	m := &Managed{cfg: cfg}
	config := filepath.Join(cfg.StateDir, "containerd.toml")
	if err := os.WriteFile(config, []byte(m.config()), 0o644); err != nil {
		return nil, fmt.Errorf("write containerd configuration: %w", err)
	}
	m.child = supervise.New(supervise.Config{
		Name:     "containerd",
		Command:  []string{program, "--config", config},
		Check:    m.beforeStart,
		Starting: m.isStarting,
		// BinDir comes first in PATH, so the bundled shim and runc take precedence over the host's. GOGC=50 reduces
		// containerd's memory use by a fifth, and costs no CPU time while containerd is idle.
		Env:    []string{"PATH=" + cfg.BinDir + ":" + os.Getenv("PATH"), "GOGC=50"},
		RunDir: cfg.RunDir, StateDir: cfg.StateDir, Sockets: []string{m.Address(), m.ttrpcAddress()},
		LogFile: m.logFile(),
		Log:     cfg.Log,
	})
	return m, nil
}

// KeepExits has an executor record the statuses of exited processes before each start of containerd, which would discard
// them. All executors with the same directories then report those statuses. Call it before Run and [NewStandalone].
func (m *Managed) KeepExits(x *Executor) {
	m.exits = x
	x.exitsAreKept = true
}

// beforeStart runs before each start of containerd, but not when the daemon takes over a running one.
func (m *Managed) beforeStart() error {
	m.removeUnsynced()
	if err := m.checkDatabases(); err != nil {
		return err
	}
	if m.exits != nil { // last, so that few exits fall between the records and containerd's start
		m.exits.recordExits(context.Background(), m.bundles())
	}
	return nil
}

// bundles returns the directory in which containerd has an entry for each container with a shim.
func (m *Managed) bundles() string {
	return filepath.Join(m.cfg.RunDir, "state", "io.containerd.runtime.v2.task", Namespace)
}

// isStarting reports whether containerd does not accept connections yet. SIGTERM would then cancel its calls to the
// running shims, and containerd kills the container of each shim whose call fails. SIGKILL is safe at any time.
func (m *Managed) isStarting(ctx context.Context) bool {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", m.Address())
	if err != nil {
		return true
	}
	_ = conn.Close()
	return false
}

// Address is the path of containerd's socket.
func (m *Managed) Address() string { return filepath.Join(m.cfg.RunDir, "containerd.sock") }

// root returns the directory of containerd's persistent data.
func (m *Managed) root() string { return filepath.Join(m.cfg.StateDir, "root") }

// ttrpcAddress returns the path of the socket to which shims send task events.
func (m *Managed) ttrpcAddress() string { return m.Address() + ".ttrpc" }

func (m *Managed) logFile() string { return filepath.Join(m.cfg.StateDir, "containerd.log") }

// ExitMessage returns the error that containerd printed when it exited, or "" if its log ends with anything else.
func (m *Managed) ExitMessage() string {
	const maxBytes = 1024
	tail := strings.TrimSpace(string(readTail(m.logFile(), maxBytes)))
	if message, ok := strings.CutPrefix(tail[strings.LastIndexByte(tail, '\n')+1:], "containerd: "); ok {
		return message
	}
	return ""
}

// Pid returns containerd's PID, or 0 if it is not running.
func (m *Managed) Pid() int { return m.child.Pid() }

// Run supervises containerd until ctx is done. containerd keeps running afterward.
func (m *Managed) Run(ctx context.Context) error { return m.child.Run(ctx) }

// Stop stops containerd. Containers keep running under their shims.
func (m *Managed) Stop(ctx context.Context) error { return m.child.Stop(ctx, stopGrace) }

// Ready waits up to timeout for containerd to start serving.
func Ready(ctx context.Context, c *client.Client, timeout time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout,
		fmt.Errorf("containerd is not ready after %v: see its log", timeout))
	defer cancel()
	for {
		if ok, err := c.IsServing(ctx); ok && err == nil {
			return nil
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// config returns a minimal configuration: CRI and unused plugins are disabled, and the first garbage collection is
// delayed until 10 s after startup. At startup, containerd kills the container of a shim that does not respond in time,
// and an overloaded host can exceed the default of 5 s.
func (m *Managed) config() string {
	return fmt.Sprintf(`# Written by muster at every start: changes are lost.
version = 4
root = %q
state = %q
oom_score = -999
imports = []
disabled_plugins = [
  "io.containerd.cri.v1.images",
  "io.containerd.cri.v1.runtime",
  "io.containerd.grpc.v1.cri",
  "io.containerd.differ.v1.erofs",
  "io.containerd.image-verifier.v1.bindir",
  "io.containerd.internal.v1.opt",
  "io.containerd.internal.v1.tracing",
  "io.containerd.monitor.container.v1.restart",
  "io.containerd.mount-handler.v1.erofs",
  "io.containerd.nri.v1.nri",
  "io.containerd.snapshotter.v1.blockfile",
  "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper",
  "io.containerd.snapshotter.v1.erofs",
  "io.containerd.snapshotter.v1.zfs",
  "io.containerd.tracing.processor.v1.otlp",
]

[debug]
level = "warn"

[timeouts]
"io.containerd.timeout.shim.load" = "30s"

[plugins."io.containerd.server.v1.grpc"]
address = %q

[plugins."io.containerd.server.v1.ttrpc"]
address = %q

[plugins."io.containerd.gc.v1.scheduler"]
startup_delay = "10s"

[plugins."io.containerd.monitor.task.v1.cgroups"]
no_prometheus = true
%s`, m.root(), filepath.Join(m.cfg.RunDir, "state"),
		m.Address(), m.ttrpcAddress(), m.shimConfig())
}

// maxSocketDir is the longest directory path, in bytes, that containerd accepts for shim sockets.
const maxSocketDir = 42

// shimSockets returns the directory for shim sockets. It is under RunDir if that path is short
// enough.
func (m *Managed) shimSockets() string {
	dir := filepath.Join(m.cfg.RunDir, "s")
	if !filepath.IsAbs(dir) || len(dir) > maxSocketDir {
		return filepath.Join(defaults.DefaultStateDir, "s")
	}
	return dir
}

// ShimSocket returns the socket path of the shim for a task in Namespace. containerd derives the
// name from a digest.
func (m *Managed) ShimSocket(taskID string) string {
	key := sha256.Sum256([]byte(filepath.Join(m.Address(), Namespace, taskID)))
	return filepath.Join(m.shimSockets(), hex.EncodeToString(key[:]))
}

// shimConfig returns the configuration for shims. It sets their socket directory, and the environment of the shim's
// launcher and of runc. Those processes exit within milliseconds, so garbage collection and more threads only cost CPU
// time. The shim itself overrides both environment variables.
func (m *Managed) shimConfig() string {
	return fmt.Sprintf(`
[plugins."io.containerd.shim.v1.manager"]
socket_dir = %q
env = ["GOGC=400", "GOMAXPROCS=1"]
`, m.shimSockets())
}
