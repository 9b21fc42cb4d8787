package daemon

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/worker/supervise"
)

// WireguardCommand is the hidden command that runs userspace WireGuard if the kernel has no support
// for it.
const WireguardCommand = "wireguard"

// wireguardName returns a name that is unique among the nodes on this host, because all WireGuard
// sockets share one directory.
func wireguardName(cfg Config) string {
	return fmt.Sprintf("muster-%x", sha256.Sum256([]byte(cfg.RunDir)))[:len("muster-")+8]
}

// encryption runs WireGuard in a separate process for as long as the data plane needs it.
type encryption struct {
	cfg    Config
	log    *slog.Logger
	needed chan bool // holds the latest value
}

func newEncryption(cfg Config, log *slog.Logger) *encryption {
	return &encryption{cfg: cfg, log: log, needed: make(chan bool, 1)}
}

// serve sets whether the process is needed. Only the data plane calls it.
func (e *encryption) serve(needed bool) {
	select {
	case <-e.needed:
	default:
	}
	e.needed <- needed
}

// run keeps the process running while it is needed, until ctx is done. The process outlives the
// daemon, because clients may enter through the node even if it has no tasks.
func (e *encryption) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case needed := <-e.needed:
			if needed {
				if err := e.keep(ctx); err != nil || ctx.Err() != nil {
					return err
				}
			}
			if err := e.stop(ctx); err != nil {
				return err
			}
		}
	}
}

// keep supervises the process until it is no longer needed or ctx is done. It does not stop the
// process.
func (e *encryption) keep(ctx context.Context) error {
	child, err := e.child()
	if err != nil {
		return err
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	ended := make(chan error, 1)
	go func() { ended <- child.Run(ctx) }()
	for needed := true; needed; {
		select {
		case err := <-ended:
			return err
		case needed = <-e.needed:
		}
	}
	leave()
	return <-ended
}

// stop stops the process, even if an earlier daemon started it.
func (e *encryption) stop(ctx context.Context) error {
	child, err := e.child()
	if err != nil {
		return err
	}
	return child.Stop(ctx, childGrace)
}

func (e *encryption) child() (*supervise.Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the muster binary: %w", err)
	}
	return supervise.New(supervise.Config{
		Name:         "wireguard",
		Command:      []string{self, WireguardCommand, "--state-dir", e.cfg.StateDir, "--run-dir", e.cfg.RunDir},
		RunDir:       filepath.Join(e.cfg.RunDir, "wireguard"),
		Sockets:      []string{wireguard.SocketOf(wireguardName(e.cfg))},
		FirstRestart: time.Millisecond,
		StateDir:     e.cfg.StateDir,
		LogFile:      filepath.Join(e.cfg.StateDir, "wireguard.log"),
		Log:          e.log,
	}), nil
}
