package daemon

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/internal/kubefront"
	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/manager"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/proto/call"
)

// kubeAddress validates --kube-addr. The returned address is invalid if the Kubernetes API is disabled.
func (c *Config) kubeAddress() (addr netip.AddrPort, err error) {
	if c.KubeAddr == "" {
		return addr, nil
	}
	return listenAddress("--kube-addr", c.KubeAddr, 6443)
}

// advertisedKubeAddr returns the address for the node's description, or "".
func (c *Config) advertisedKubeAddr() string {
	if addr, err := c.kubeAddress(); err == nil && addr.IsValid() {
		return addr.String()
	}
	return ""
}

// serveKube returns the component that serves the Kubernetes API, if --kube-addr is set.
func serveKube(cfg Config, n *node.Node, log *slog.Logger) (run func(context.Context) error, err error) {
	addr, err := cfg.kubeAddress()
	if err != nil || !addr.IsValid() {
		return func(context.Context) error { return nil }, err
	}
	binary, err := helperBinary(cfg, "muster-kube")
	if err != nil {
		return nil, fmt.Errorf("--kube-addr: %w", err)
	}
	listener, err := tcp{}.Listen(addr.String())
	if err != nil {
		return nil, fmt.Errorf("--kube-addr: %w", err)
	}
	return kubefront.Server{
		Listener: listener, Binary: binary, RunDir: filepath.Join(cfg.RunDir, "kube"), DaemonSocket: cfg.Socket(),
		Relayed:     node.RelayedListeners(n),
		Certificate: func(ctx context.Context, name string) *tls.Certificate { return node.KubeCertificate(ctx, n, name) },
		IsManager:   func() bool { return n.Store() != nil },
		Users:       authz.Guard{Store: n.Store},
		AuthenticatePod: func(ctx context.Context, token string) (call.Principal, func() error, error) {
			store := n.Store()
			if store == nil {
				return call.Principal{}, nil, errdefs.ErrUnavailable.WithMessage("the manager is stopping")
			}
			return manager.AuthenticatePod(ctx, store, token)
		},
		Refused: func(ctx context.Context, principal call.Principal, server, reason string) {
			node.Refuse(ctx, n, principal, server, reason)
		},
		Log: log.With("part", "kube"),
	}.Run, nil
}
