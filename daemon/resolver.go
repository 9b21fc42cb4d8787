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
	"github.com/muster/muster/ingress/dns/dnsfeed"
	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/worker/supervise"
)

// ResolverCommand is the hidden command that runs the DNS resolver for tasks.
const ResolverCommand = "resolver"

// resolverFeed is the worker's interface to the node's DNS feed.
type resolverFeed struct {
	*dnsfeed.Feed
	tasks string             // the directory of the tasks' network namespaces
	named func(index uint64) // acknowledges the worker's updates
}

var _ node.Names = resolverFeed{}

// Netns implements node.Names.
func (n resolverFeed) Netns(taskID string) string { return filepath.Join(n.tasks, taskID) }

// Change implements node.Names.
func (n resolverFeed) Change(u *names.Update) error {
	index := u.Index
	return n.Send(names.Cluster, *u, func() { n.named(index) })
}

// newFeed returns the daemon's feed for the resolver. The resolver does not have to be running yet. If a source (the
// cluster or the standalone containers) still has network namespaces, its entries from the previous daemon are kept
// until that source sends new entries.
func newFeed(cfg Config, log *slog.Logger) *dnsfeed.Feed {
	feed := dns.FeedConfig{Socket: resolverSocket(cfg), Log: log}
	for source, dir := range map[names.Source]string{names.Cluster: cfg.netnsDir(), names.Standalone: sandboxDir(cfg)} {
		if entries, _ := os.ReadDir(dir); len(entries) > 0 { // the directory is missing until the first container
			feed.Inherited = append(feed.Inherited, source)
		}
	}
	return dnsfeed.New(feed)
}

// releaseNames removes the DNS entries of a cluster that the node has left.
func (r *runtime) releaseNames() {
	_ = r.names.Send(names.Cluster, names.Update{Whole: true}, func() {}) // an empty update has no invalid entry
}

func resolverSocket(cfg Config) string { return filepath.Join(cfg.RunDir, "resolver", "resolver.sock") }

// newResolver creates the child process that serves DNS for tasks. If the process exits, DNS is down only while a new
// process starts. If the running process is of another version, a new process takes over from it without losing a
// query. The takeover is complete when the succeed callback returns.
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
