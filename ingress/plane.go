package ingress

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/hold"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/flows"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/pathmtu"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/internal/probe"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/tasknet"
	"github.com/muster/muster/ingress/internal/watch"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/wait"
)

// DefaultResync is how often the kernel is compared with the desired state in the absence of
// notifications.
const DefaultResync = 30 * time.Second

// Config configures a Plane. The zero value of each field but TaskDir is usable.
type Config struct {
	// Netns is the path of the network namespace to work in; empty for the process's namespace.
	Netns string
	// TaskDir is the directory for the tasks' network namespaces, named by task ID. The directory is created if needed.
	// TaskDir is required if there are tasks.
	TaskDir string
	// VNI is the VXLAN network identifier, 1 to 2^24-1; DefaultVNI if zero.
	VNI int
	// Port is the UDP port of VXLAN; DefaultPort if zero.
	Port int
	// Resync is how often the kernel is compared with the desired state; DefaultResync if zero.
	Resync time.Duration
	// Encryption configures the node's WireGuard device. The device uses the plane's network namespace and log. Without
	// a key, nothing can be encrypted.
	Encryption wireguard.Config
	// Applied, if set, is called with the index of each Want once that Want is programmed in the kernel. Applied must
	// not block for long.
	Applied func(index uint64)
	// Wake is called with the services that have waiting connections; see [hold.Config]. It is
	// required if a port or a service is OnDemand.
	Wake func(ctx context.Context, serviceIDs []string) error
	// Log is where to log; slog.Default() if nil.
	Log *slog.Logger
}

// Plane is the data plane of one node.
type Plane struct {
	cfg     Config
	log     *slog.Logger
	changed wait.Signal // holds one token if want changed
	unswept wait.Signal // holds one token if the kernel may have changed since sweepFlows last started to wait
	watcher *watch.Watcher
	// encryption manages the device that carries encrypted frames.
	encryption *wireguard.Link
	want       atomic.Pointer[Want]
	repairs    atomic.Uint64
	lostRules  atomic.Bool           // another program has deleted routing rules
	notExempt  atomic.Bool           // the last exemptFromDocker failed
	index      atomic.Uint64         // index of the last applied Want
	failure    atomic.Pointer[error] // error of the last apply
	spent      atomic.Int64          // CPU time spent on reconciling the kernel, in ns
	perimeter  atomic.Pointer[ruleset.Perimeter]
	syncs      histogram.Histogram

	ready     chan struct{} // closed when the overlay first exists
	readyOnce sync.Once     // closes ready
	mtu       atomic.Int64  // MTU of the tasks' devices, once ready is closed

	// applying serializes the changes that Plane.apply makes, and guards the fields below.
	applying   *semaphore.Weighted
	known      *netstate.State // kernel state unless modified externally; nil if unknown
	knownWant  *Want           // the Want from which p.known was built
	knownFacts plan.Facts      // the facts from which p.known was built
	verified   uint32          // the nftables generation at the start of the last successful verification
	networks   []Network       // the networks last checked against host networks
	noZones    bool            // the kernel has no conntrack zones
	// hostGateways are the gateways that were inside host networks at that check.
	hostGateways []netip.Addr

	connections *census.Census[int]
	forwarding  probe.Forwarding
	monitor     *Monitor
	holder      *hold.Holder
	tasks       *tasknet.Registry

	mu       sync.Mutex
	nextSet  chan struct{}  // closed by the next Set
	pathMTUs pathmtu.Limits // replaced, never modified
}

// New returns a data plane that does nothing until it is run.
func New(cfg Config) *Plane {
	if cfg.VNI == 0 {
		cfg.VNI = DefaultVNI
	}
	if cfg.Port == 0 {
		cfg.Port = DefaultPort
	}
	if cfg.Resync == 0 {
		cfg.Resync = DefaultResync
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	p := &Plane{
		cfg: cfg, log: cfg.Log, changed: wait.NewSignal(), unswept: wait.NewSignal(), ready: make(chan struct{}),
		applying: semaphore.NewWeighted(1), nextSet: make(chan struct{}),
		tasks: tasknet.NewRegistry(),
	}
	cfg.Encryption.Netns, cfg.Encryption.Log = cfg.Netns, cfg.Log
	p.encryption = wireguard.New(cfg.Encryption)
	p.watcher = watch.New(cfg.Netns, cfg.Log, p.encryption.Look)
	p.monitor = &Monitor{plane: p, changed: wait.NewSignal(), probed: wait.NewSignal(), suspected: wait.NewSignal(), signalsDue: wait.NewSignal()}
	p.holder = hold.New(hold.Config{Netns: cfg.Netns, Wake: cfg.Wake, Log: cfg.Log})
	p.connections = census.New(func(addrs []netip.Addr) (map[netip.Addr]int, time.Duration, error) {
		return flows.CountConnections(cfg.Netns, addrs)
	})
	return p
}

// Set sets the desired state. It does not block. If several Wants are set during an apply, only the
// last is applied.
func (p *Plane) Set(w *Want) {
	w, bad := desired.DropInvalidNodes(w)
	for _, err := range bad {
		p.log.Warn("the data plane skips a node", "err", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setWant(w)
}

// setWant stores a Want for Run. The caller must hold p.mu.
func (p *Plane) setWant(w *Want) {
	p.want.Store(pathmtu.Apply(w, p.pathMTUs))
	close(p.nextSet)
	p.nextSet = make(chan struct{})
	p.changed.Notify()
	p.monitor.follow(w)
}

// Index returns the index of the last completely applied Want, or 0.
func (p *Plane) Index() uint64 { return p.index.Load() }

// Repairs returns the number of drifted kernel entries that were repaired.
func (p *Plane) Repairs() uint64 { return p.repairs.Load() }

// SyncTimes returns the durations of the attempts to reconcile the kernel.
func SyncTimes(p *Plane) histogram.Counts { return p.syncs.Counts() }

// HoldTrouble returns why connections to services at zero replicas are not held, or nil.
func HoldTrouble(p *Plane) error { return p.holder.Trouble() }

// lockKernel acquires exclusive access to the kernel state, for a change or a full read.
func (p *Plane) lockKernel(ctx context.Context) (release func(), err error) {
	if err := p.applying.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("wait for the data plane: %w", err)
	}
	return func() { p.applying.Release(1) }, nil
}

// in calls f with a kernel handle for the plane's network namespace.
func (p *Plane) in(f func(*kernel.Handle) error) error { return kernel.In(p.cfg.Netns, f) }

// Remove deletes all of the data plane's kernel state, including task attachments. It must not be
// called while Run is running.
func (p *Plane) Remove(ctx context.Context) error {
	release, err := p.lockKernel(ctx)
	if err != nil {
		return err
	}
	defer release()
	p.known = nil
	return errors.Join(p.in(func(k *kernel.Handle) error {
		if err := p.forwarding.Docker.Set(reserved.TaskChain, nil); err != nil {
			p.log.WarnContext(ctx, "cannot remove the rules for tasks from Docker's firewall", "err", err)
		}
		return k.Remove()
	}), p.encryption.Remove())
}

// Unencrypted returns an error if networks require encryption and this node cannot provide it. Other nodes then cannot
// reach this node's tasks in those networks. If all traffic is encrypted, Plane.Trouble reports the problem instead.
func Unencrypted(p *Plane) error {
	if w := p.want.Load(); w == nil || desired.AllEncrypted(w.Networks) {
		return nil
	}
	return p.encryption.Trouble()
}
