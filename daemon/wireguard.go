package daemon

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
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

// newEncryption returns the process that runs userspace WireGuard for as long as the data plane needs it.
func newEncryption(cfg Config, log *slog.Logger) *onDemand {
	return newOnDemand(supervise.Config{
		Name:         "wireguard",
		Command:      []string{WireguardCommand, "--state-dir", cfg.StateDir, "--run-dir", cfg.RunDir},
		RunDir:       filepath.Join(cfg.RunDir, "wireguard"),
		Sockets:      []string{wireguard.SocketOf(wireguardName(cfg))},
		FirstRestart: time.Millisecond,
		StateDir:     cfg.StateDir,
		LogFile:      filepath.Join(cfg.StateDir, "wireguard.log"),
		Log:          log,
	})
}
