// Package notify sends the start and the end of each finding, and the results of deploys, to receivers. See DESIGN.md.
package notify

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/findings"
	"github.com/muster/muster/manager/internal/firstcrash"
	"github.com/muster/muster/manager/internal/job"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const pollInterval = time.Second

// Config holds the dependencies of a Notifier.
type Config struct {
	Store *raftstore.Store
	// Connect opens a connection to HOST:PORT of a receiver or its proxy.
	Connect func(ctx context.Context, addr string) (net.Conn, error)
	// Node reaches the logs that a message quotes.
	Node firstcrash.Dialer
	Log  *slog.Logger
}

// Notifier delivers notifications and serves the ReceiverService, both on the leader.
type Notifier struct {
	controlpb.UnimplementedReceiverServiceServer
	cfg       Config
	transport http.RoundTripper
	// roots verify mail servers. If it is nil, the host's root certificates do.
	roots *x509.CertPool
}

// New returns a Notifier.
func New(cfg Config) *Notifier {
	return &Notifier{cfg: cfg, transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10, TLSHandshakeTimeout: sendTimeout,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.Connect(ctx, addr) },
	}}
}

// Lead queues and delivers notifications until the term ends, and then returns nil.
func (n *Notifier) Lead(term context.Context, poll func(context.Context) findings.Snapshot) error {
	damping := make(damper)
	job.NewRunner(n.cfg.Store, n.cfg.Log, state.KindReceiver).Lead(term, func(st *state.State) (jobs []job.Job, _ time.Duration) {
		receivers := slices.Collect(state.Receivers(st))
		for _, r := range receivers {
			name, version := r.GetSpec().GetName(), r.GetVersion()
			jobs = append(jobs, job.Job{Queue: fmt.Sprint(name, " ", version), Run: func(ctx context.Context) error {
				n.deliver(ctx, name, version)
				return nil
			}})
		}
		if len(receivers) > 0 {
			jobs = append(jobs, job.Job{Queue: "findings", Run: func(ctx context.Context) error {
				n.enqueue(ctx, receivers, damping, poll(ctx))
				wait.Sleep(ctx, pollInterval)
				return nil
			}})
		}
		return jobs, 0
	})
	return nil
}

func (n *Notifier) enqueue(ctx context.Context, receivers []*clusterpb.Receiver, d damper, current findings.Snapshot) {
	now := time.Now()
	found := withAnnouncedCodes(current.Findings, receivers)
	if !feature.AffectedParts.In(n.cfg.Store.State().Cluster()) {
		found = withoutParts(found)
	}
	d.observe(found, current.Unknown, now)
	for _, r := range receivers {
		name, list := r.GetSpec().GetName(), plan(r, d, current.Unknown, now)
		if isIdle := len(list)+len(r.GetQueue()) == 0; isIdle {
			list = planDeploy(r, n.cfg.Store.State(), now)
		}
		if len(list) == 0 {
			continue
		}
		if err := n.cfg.Store.Propose(ctx, state.QueueNotifications(name, list...)); err != nil && ctx.Err() == nil {
			n.cfg.Log.WarnContext(ctx, "cannot queue notifications", "receiver", name, "err", err)
		}
	}
}
