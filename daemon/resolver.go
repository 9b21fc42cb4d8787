package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/worker/supervise"
)

// ResolverCommand is the hidden command that runs the DNS resolver for tasks.
const ResolverCommand = "resolver"

// resolverFeed is the worker's interface to the DNS resolver for this node's tasks.
type resolverFeed struct {
	*dns.Feed
	tasks string // the directory of their network namespaces
}

var _ node.Names = resolverFeed{}

// Netns implements node.Names.
func (n resolverFeed) Netns(taskID string) string { return filepath.Join(n.tasks, taskID) }

// newResolverFeed returns a feed for the resolver, which does not have to be running yet.
func newResolverFeed(cfg Config, named func(index uint64), log *slog.Logger) resolverFeed {
	return resolverFeed{tasks: cfg.netnsDir(), Feed: dns.NewFeed(dns.FeedConfig{
		Socket:  resolverSocket(cfg),
		Applied: func(index uint64, _ map[string]string) { named(index) },
		Log:     log,
	})}
}

func resolverSocket(cfg Config) string { return filepath.Join(cfg.RunDir, "resolver", "resolver.sock") }

// newResolver creates the child process that serves DNS for tasks. If the process exits, DNS is down
// only while a new process starts. A process of another version takes over without losing a query. The
// takeover is complete when the succeed callback returns.
func newResolver(cfg Config, succeed func(ctx context.Context, pid int) error, log *slog.Logger) (*supervise.Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the muster binary: %w", err)
	}
	socket := resolverSocket(cfg)
	return supervise.New(supervise.Config{
		Name:         "resolver",
		Command:      []string{self, ResolverCommand, "--state-dir", cfg.StateDir, "--run-dir", cfg.RunDir},
		RunDir:       filepath.Dir(socket),
		Sockets:      []string{socket},
		FirstRestart: time.Millisecond,
		Succeed:      succeed,
		StateDir:     cfg.StateDir,
		LogFile:      filepath.Join(cfg.StateDir, "resolver.log"),
		Log:          log,
	}), nil
}
