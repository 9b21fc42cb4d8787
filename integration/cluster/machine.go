package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/gossip"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/format"
	nodepb "github.com/muster/muster/proto/node/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/describe"
	"github.com/muster/muster/worker/diskusage"
	"github.com/muster/muster/worker/executor/executortest"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// machine builds the node.Machine for one run of the daemon.
func (l *daemonRun) machine(applied, named func(index uint64)) (*node.Machine, error) {
	n := l.of
	n.Kernel.serve(applied)
	n.Names.serve(named)
	kept := volumes.New(filepath.Join(n.dir, "volumes"))
	kept.Kernel = volumeKernel{n, l.host.dead}
	n.volumeStore.Store(kept)
	l.store.Store(kept)
	kept.Fetch = func(ctx context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
		return node.FetchFile(ctx, l.node, r)
	}
	return &node.Machine{
		Plane: &plane{Kernel: n.Kernel, dead: l.host.dead},
		Fence: fence{n.Kernel, l.host.dead},
		Trace: n.Kernel,
		Meter: &n.Meter,
		Names: &resolver{Names: n.Names, dead: l.host.dead},
		Executor: &runtime{
			fake: n.Runtime, volumes: kept, dead: l.host.dead, signal: func(t *clusterpb.Task) { n.cluster.signalled(n, t) },
			fetch: kept.Fetch, hostname: n.Name, starts: &n.starts, faults: n.Faults,
		},
		Inside:   executortest.Inside{Fake: n.Runtime, Dir: filepath.Join(n.dir, "containers")},
		Traffic:  n.Kernel.traffic,
		Volumes:  kept,
		Disk:     diskusage.Server{Volumes: kept, StateDir: n.dir, Host: &n.HostFS},
		Logs:     fakeLogs{n},
		Describe: l.describeMachine,
		Troubles: trouble.New(slog.New(slog.DiscardHandler), l.checks()...),
		Run: func(ctx context.Context) error {
			return volumes.Local{Store: kept}.RunAnonymous(ctx, slog.New(slog.DiscardHandler))
		},
		Release: func(context.Context) error { l.store.Store(nil); return nil },

		Responses:     n.Responses.sample,
		UsedPorts:     n.Kernel.usedPorts,
		Repositories:  n.cluster.Repositories,
		ImageArchives: &l.images,

		RouteTraffic: l.routeTraffic, AccessLog: AccessLog(n),
		RouteTotals: n.Requests.totals, Disks: n.disks,
	}, nil
}

// AccessLog returns the path of a node's access log, which tests write in place of a proxy.
func AccessLog(n *Node) string { return filepath.Join(n.dir, "proxy.log") }

func (l *daemonRun) routeTraffic(context.Context, time.Duration) (routes []*routestatspb.RouteTraffic, _ error) {
	if traffic := l.of.RouteTraffic.Load(); traffic != nil {
		routes = *traffic
	}
	return routes, nil
}

func (l *daemonRun) checks() []trouble.Check {
	checks := []trouble.Check{{Name: "log drivers", Look: l.checkLogDrivers, Warning: true}}
	if !l.of.cluster.cfg.Faults {
		return checks
	}
	return append(checks, trouble.Check{
		Name: "state directory", Cause: whypb.Cause_CAUSE_STATE_UNWRITABLE,
		Look: func(context.Context) error { return l.of.Faults.checkDisk() },
	})
}

func (l *daemonRun) checkLogDrivers(context.Context) error {
	if fault := l.of.Fault.Load(); fault != nil {
		return fault
	}
	if warning := l.of.Warning.Load(); warning != nil {
		return errors.New(*warning)
	}
	return nil
}

// describeMachine returns a node description with ample resources.
func (l *daemonRun) describeMachine(_ context.Context, g describe.Given) (*clusterpb.NodeDescription, error) {
	return &clusterpb.NodeDescription{
		Hostname: g.Hostname, Version: g.Version, Labels: g.Labels, Devices: l.of.cluster.cfg.Devices[g.Hostname],
		Platform:    &clusterpb.Platform{Os: "linux", Architecture: "amd64"},
		Resources:   &clusterpb.Resources{NanoCpus: 64e9, MemoryBytes: nodeMemory, Generic: g.Generic},
		ControlAddr: g.ControlAddr, DataAddr: cmp.Or(l.of.DataAddr, g.DataAddr), GossipAddr: g.GossipAddr, RoutesBlocks: true,
		ComparesVolumes: l.of.ComparesVolumes.Load(), BootId: fmt.Sprint("boot ", l.of.boots.Load()),
	}, nil
}

func untilDone(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// plane connects one run of a daemon to the node's kernel.
type plane struct {
	*Kernel
	dead <-chan struct{}
}

var _ node.Plane = (*plane)(nil)

// Set implements node.Plane.
func (p *plane) Set(w *ingress.Want) {
	select {
	case <-p.dead:
	default:
		p.set(w)
	}
}

// Run implements node.Plane: the fake kernel needs no loop.
func (*plane) Run(ctx context.Context) error { return untilDone(ctx) }

// fakeGossip is a fake membership gossip that reports nothing, so a node's session is the only
// liveness signal. It stores the keys that it is given.
type fakeGossip struct{ node *Node }

var _ node.Gossip = fakeGossip{}

func (n *Node) gossip(c gossip.Config) (node.Gossip, error) {
	s := fakeGossip{n}
	return s, s.SetKeys(c.Keys)
}

// Run implements node.Gossip.
func (s fakeGossip) Run(ctx context.Context) error {
	if s.node.GossipPortTaken.Load() {
		return errors.New("listen for gossip: address already in use")
	}
	return untilDone(ctx)
}

// SetKeys implements node.Gossip.
func (s fakeGossip) SetKeys(keys [][]byte) error {
	s.node.cluster.mu.Lock()
	defer s.node.cluster.mu.Unlock()
	s.node.gossipKeys = keys
	return nil
}

// View implements node.Gossip.
func (fakeGossip) View() map[string]gossip.Member { return nil }

// Changed implements node.Gossip.
func (fakeGossip) Changed() <-chan struct{} { return nil }

// emptyPeerService is a peer service that has no blobs.
type emptyPeerService struct {
	nodepb.UnimplementedPeerServiceServer
}

// FetchBlob implements nodepb.PeerServiceServer.
func (emptyPeerService) FetchBlob(r *nodepb.FetchBlobRequest, _ nodepb.PeerService_FetchBlobServer) error {
	return fmt.Errorf("blob %s: %w", r.GetDigest(), errdefs.ErrNotFound)
}

// Program is the muster binary on a host's disk. Its version is "test" until another is installed.
type Program struct {
	// RestartAsked is set when the daemon requests a restart. The test performs the restart.
	RestartAsked atomic.Bool

	installed atomic.Pointer[upgradepb.Program]
}

// Install replaces the binary. The daemon runs it from its next start.
func (p *Program) Install(version string, maxFormat uint32) {
	p.installed.Store(&upgradepb.Program{Version: version, MaxFormat: maxFormat})
}

// Inspect implements program.Installed.
func (p *Program) Inspect(context.Context) (*upgradepb.Program, error) { return p.get(), nil }

// Restart implements program.Installed.
func (p *Program) Restart() { p.RestartAsked.Store(true) }

func (p *Program) get() *upgradepb.Program {
	p.installed.CompareAndSwap(nil, &upgradepb.Program{Version: "test", MaxFormat: format.Newest})
	return p.installed.Load()
}
