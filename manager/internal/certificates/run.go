package certificates

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// maxOrders limits the concurrent jobs.
const maxOrders = 8

// Config configures [Run]. All fields are required.
type Config struct {
	Store interface {
		control.Store
		SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	}
	// Connect opens a TCP connection to HOST:PORT of an ACME directory, a DNS server, a DNS provider or a proxy.
	Connect func(ctx context.Context, addr string) (net.Conn, error)
	// LowWaterMark returns the highest state index that every live node has applied, and a channel that is closed when
	// that index rises.
	LowWaterMark func() (mark uint64, risen <-chan struct{})
	Log          *slog.Logger
}

// Run maintains the certificates until the term ends, and then returns nil. The controller has a loop of its own, so
// that signing thousands of certificates does not delay the orchestrators.
func Run(term context.Context, cfg Config) error {
	g, term := errgroup.WithContext(term)
	g.Go(func() error { return control.Run(term, cfg.Store, cfg.Log, controller()) })
	ctx := event.ByComponent(term, "certificates")
	p := &pool{
		Config: cfg, accounts: newAccounts(), validations: &validations{latest: make(map[string]time.Time)},
		running: make(map[string]job), done: make(chan string, maxOrders), removals: make(map[string]removal),
	}
	g.Go(func() error {
		p.run(ctx)
		return nil
	})
	g.Go(func() error {
		followRenewalInfo(ctx, cfg, p.accounts)
		return nil
	})
	return g.Wait()
}

// pool runs at most one job for each host: an attempt, or the removal of a DNS record.
type pool struct {
	Config

	accounts    *accounts
	validations *validations
	workers     sync.WaitGroup
	// running and removals are keyed by host, and done receives the host of each finished job.
	running  map[string]job
	removals map[string]removal
	done     chan string
	outage   outage
}

// outage is a delay that the CA has demanded with status 503. It applies to all attempts with the same settings.
type outage struct {
	settings string
	end      time.Time
	err      error
}

type job struct {
	// attempt is nil for a removal.
	attempt *attempt
	cancel  context.CancelFunc
}

// removal is the progress of the removal of a record.
type removal struct {
	record *clusterpb.ChallengeRecord
	tries  int
	next   time.Time
}

// run starts the jobs that the state requires, including those of earlier leaders. It cancels an attempt if the
// controller has dropped or replaced the attempt's order.
func (p *pool) run(ctx context.Context) {
	changes := p.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind != state.KindTask })
	defer changes.Close()
	defer p.workers.Wait()
	for {
		st := p.Store.State()
		for _, j := range p.running {
			if j.attempt != nil && j.attempt.current(st) == nil {
				j.cancel()
			}
		}
		var retry <-chan time.Time
		if spec.ACMEDirectory(st.Cluster().GetSpec()) != spec.NoACMEDirectory {
			if p.startRemovals(ctx, st); len(p.removals) > 0 {
				retry = time.After(removalDelay)
			}
			p.startAttempts(ctx, st)
		}
		select {
		case <-ctx.Done():
			return
		case host := <-p.done:
			p.recordOutage(p.running[host].attempt)
			delete(p.running, host)
		case <-changes.C:
			changes.Take()
		case <-retry:
		}
	}
}

// recordOutage shares the delay of a failed attempt with other hosts, for at most recheck. It ignores status 429,
// because most rate limits apply to one domain. a may be nil.
func (p *pool) recordOutage(a *attempt) {
	if a == nil || a.ca.status != http.StatusServiceUnavailable {
		return
	}
	if h, _ := p.Store.State().Host(a.host); h.GetOrder() != nil && time.Until(a.ca.notBefore) > 0 {
		p.outage = outage{a.settings, time.Now().Add(min(time.Until(a.ca.notBefore), recheck)), a.ca.throttled}
	}
}

func (p *pool) startAttempts(ctx context.Context, st *state.State) {
	for h := range state.OrderingHosts(st) {
		if len(p.running) == maxOrders {
			return
		}
		// Skip an order that was started with different ACME settings, because the controller is about to replace that
		// order.
		if _, busy := p.running[h.GetId()]; !busy && h.GetOrder().GetSettings() == digest(st) {
			a := &attempt{
				Config: p.Config, accounts: p.accounts, validations: p.validations, host: h.GetId(), settings: h.GetOrder().GetSettings(),
				ca: newSession(p.Config, st.Cluster().GetSpec()), dns: newDNSClient(p.Config, st),
			}
			if p.outage.settings == a.settings {
				a.ca.notBefore, a.ca.throttled = p.outage.end, p.outage.err
			}
			p.start(ctx, h.GetId(), a, func(ctx context.Context) { a.run(ctx, st) })
		}
	}
}

func (p *pool) startRemovals(ctx context.Context, st *state.State) {
	earlier, now := p.removals, time.Now()
	p.removals = make(map[string]removal)
	for h := range state.HostsWithRecord(st) {
		if !hasObsoleteRecord(h, now) {
			continue
		}
		r := earlier[h.GetId()]
		if !proto.Equal(r.record, h.GetRecord()) {
			r = removal{record: h.GetRecord()}
		}
		if _, busy := p.running[h.GetId()]; !busy && len(p.running) < maxOrders && !now.Before(r.next) {
			r.tries, r.next = r.tries+1, now.Add(removalDelay)
			p.start(ctx, h.GetId(), nil, func(ctx context.Context) { removeRecord(ctx, p.Config, st, h, r.tries >= maxRemovals) })
		}
		p.removals[h.GetId()] = r
	}
}

func (p *pool) start(ctx context.Context, host string, a *attempt, run func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	p.running[host] = job{a, cancel}
	p.workers.Go(func() {
		defer cancel()
		run(ctx)
		p.done <- host
	})
}

// update edits a host until the state has the result, or until find returns nil. It needs a loop, because the state
// machine skips the change if the controller has written the host first. edit must be idempotent, and must not modify
// the messages that the fields of its argument point to.
func update(ctx context.Context, store control.Store, find func(*state.State) *clusterpb.Host, edit func(*raftpb.SetCertificate)) error {
	for h := find(store.State()); h != nil; h = find(store.State()) {
		changes := edited(h, edit)
		if len(changes) == 0 {
			break
		}
		if err := store.Propose(ctx, changes...); err != nil {
			return err
		}
	}
	return nil
}
