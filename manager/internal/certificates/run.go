package certificates

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxOrders limits the concurrent attempts.
	maxOrders = 8
	// attemptTimeout limits one attempt.
	attemptTimeout = 3 * time.Minute
	// The delay after a failed attempt is firstDelay, and grows by a factor of four up to maxDelay. That gives five
	// attempts in the first hour, which is the number of failed validations that Let's Encrypt allows.
	firstDelay = 15 * time.Second
	maxDelay   = 2 * time.Hour
	// maxRetryAfter limits the delay that a CA can demand.
	maxRetryAfter = 7 * 24 * time.Hour
	// storeRetryDelay is the delay after a raft failure. A leader without a quorum soon steps down.
	storeRetryDelay = 5 * time.Second
	// maxErr is the maximum length of an error message in the state, in bytes.
	maxErr = 512
)

// Config configures [Run]. All fields are required.
type Config struct {
	Store interface {
		control.Store
		SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	}
	// Connect opens a connection to HOST:PORT of an ACME directory or its proxy.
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
	g.Go(func() error {
		runOrders(event.ByComponent(term, "certificates"), cfg)
		return nil
	})
	return g.Wait()
}

// runOrders runs an attempt for each host that has an order in progress, including the orders of earlier leaders. It
// cancels an attempt if the controller has dropped or replaced the attempt's order.
func runOrders(ctx context.Context, cfg Config) {
	changes := cfg.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind != state.KindTask })
	defer changes.Close()
	var workers sync.WaitGroup
	defer workers.Wait()
	running, done, accounts := make(map[string]*attempt), make(chan string, maxOrders), newAccounts(cfg)
	for {
		st := cfg.Store.State()
		for _, a := range running {
			if a.current(st) == nil {
				a.cancel()
			}
		}
		for h := range state.OrderingHosts(st) {
			if len(running) == maxOrders {
				break
			}
			// Skip an order that was started with different ACME settings, because the controller is about to replace
			// that order.
			if settings := h.GetOrder().GetSettings(); running[h.GetId()] == nil && settings == digest(st.Cluster().GetSpec()) {
				own, cancel := context.WithCancel(ctx)
				a := &attempt{Config: cfg, host: h.GetId(), settings: settings, cancel: cancel}
				running[a.host] = a
				workers.Go(func() {
					defer cancel()
					a.run(own, accounts, st)
					done <- a.host
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case host := <-done:
			delete(running, host)
		case <-changes.C:
			changes.Take()
		}
	}
}

// attempt is one attempt to order the certificate of a host.
type attempt struct {
	Config

	host, settings string
	cancel         context.CancelFunc
}

// current returns the host, or nil if the order of this attempt is no longer the host's current order.
func (a *attempt) current(st *state.State) *clusterpb.Host {
	if h, _ := st.Host(a.host); state.IsOrdering(h) && h.GetOrder().GetSettings() == a.settings {
		return h
	}
	return nil
}

// record stores the new certificate c. If c is nil, record stores the progress of the order.
func (a *attempt) record(ctx context.Context, c *clusterpb.Certificate, order *clusterpb.CertificateOrder) error {
	h := a.current(a.Store.State())
	if h == nil {
		return context.Canceled
	}
	if c == nil {
		c = h.GetCertificate()
	}
	return a.Store.Propose(ctx, state.SetCertificate(h, c, order))
}

// run carries out the attempt and records its result. If ctx is canceled, the order stays in progress.
func (a *attempt) run(ctx context.Context, accounts *accounts, st *state.State) {
	limited, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	before := a.current(st).GetOrder()
	var c *clusterpb.Certificate
	client, err := accounts.client(limited, st)
	if err == nil {
		c, err = a.obtain(limited, client, before)
	}
	if ctx.Err() != nil {
		return
	}
	var order *clusterpb.CertificateOrder
	if err != nil {
		order = failed(before, err, time.Now())
		a.Log.WarnContext(ctx, "certificate order failed", "host", a.host, "failures", order.GetFailures(), "err", order.GetErr())
	}
	if err := a.record(ctx, c, order); err != nil && !errors.Is(err, context.Canceled) {
		a.Log.WarnContext(ctx, "cannot record a certificate order", "host", a.host, "err", err)
		wait.Sleep(ctx, storeRetryDelay)
	}
}

// failed returns the updated order after a failed attempt.
func failed(before *clusterpb.CertificateOrder, err error, now time.Time) *clusterpb.CertificateOrder {
	delay := wait.Delay(firstDelay, maxDelay, 2*before.GetFailures()+1)
	if problem, ok := errors.AsType[*acme.Error](err); ok {
		demanded, _ := acme.RateLimit(problem)
		delay = max(delay, min(demanded, maxRetryAfter))
	}
	return &clusterpb.CertificateOrder{
		Settings: before.GetSettings(), Failures: before.GetFailures() + 1, Err: text.Clean(err.Error(), maxErr), RetryAt: timestamppb.New(now.Add(delay)),
	}
}
