package mtls

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/muster/muster/internal/wait"
	capb "github.com/muster/muster/proto/ca/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	minRenewRetry = 5 * time.Second
	maxRenewRetry = time.Hour
	renewTimeout  = 30 * time.Second
	// maxUrgentRetry is the maximum backoff when this node's certificate is needed for a root rotation or for the
	// quorum.
	maxUrgentRetry = 30 * time.Second

	// maxSleep is the longest timer that the loop uses. A timer does not account for host suspends or clock
	// corrections, so a long timer could fire after the certificate has expired.
	maxSleep = time.Minute
)

// Renewer renews a node's certificate before it expires, and whenever the node's role, the
// cluster's roots or the managers' names change.
type Renewer struct {
	Holder *Holder
	// Request requests a certificate. It dials any manager with the current credentials and calls
	// IssueNodeCertificate without a token.
	Request func(ctx context.Context, csrPEM []byte) (*capb.IssueNodeCertificateResponse, error)
	// Save persists new credentials before they are used.
	Save func(*Credentials) error
	// RoleChanged is called after credentials with a different role take effect. It may be nil. It
	// must not wait for the Renewer.
	RoleChanged func(clusterpb.NodeRole)
	// Soon triggers an immediate renewal, after a role change or to replace the key. It may be nil.
	// Give it a buffer of one and send without blocking.
	Soon <-chan struct{}
	// Wanted triggers a renewal when the roots or the names change. It may be nil.
	Wanted *Wanted

	// wallClock replaces time.Now in tests of clock corrections.
	wallClock func() time.Time
}

// Run renews until ctx is done. A failed renewal is retried with a backoff of 5 s to 1 h. The failure is only logged,
// because the node is healthy while its certificate is valid.
func (r *Renewer) Run(ctx context.Context, log *slog.Logger) error {
	at := r.next(rand.Float64()) //nolint:gosec // jitter, not security-sensitive
	var retry time.Duration
	for r.wait(ctx, at) {
		if err := r.renew(ctx); err != nil {
			if ctx.Err() != nil {
				return nil //nolint:nilerr // cancellation is not an error
			}
			retry = wait.Double(retry, minRenewRetry, r.longestRetry())
			at = time.Now().Add(retry)
			r.report(ctx, log, err, retry)
			continue
		}
		retry = 0
		at = r.next(rand.Float64()) //nolint:gosec // jitter, not security-sensitive
		// Wait at least minRenewRetry. Otherwise the node would renew in a tight loop if a manager issued certificates
		// that are already due for renewal.
		if soonest := time.Now().Add(minRenewRetry); at.Before(soonest) {
			at = soonest
		}
		id := r.Holder.Current().Identity
		log.InfoContext(ctx, "renewed certificate", "node", id.NodeID, "role", RoleName(id.Role),
			"expires", r.Holder.Current().NotAfter(), "next", at)
	}
	return nil
}

// longestRetry returns the maximum backoff after a failure. The backoff never extends past the
// certificate's expiry, because a worker with an expired certificate needs an operator's help.
func (r *Renewer) longestRetry() time.Duration {
	c, limit := r.Holder.Current(), maxRenewRetry
	if r.outdated() || time.Now().Before(c.Certificate.Leaf.NotBefore) || !r.valid() && c.Identity.Role == clusterpb.NodeRole_NODE_ROLE_MANAGER {
		limit = maxUrgentRetry
	}
	if left := time.Until(c.NotAfter()); left > 0 {
		limit = min(limit, left/2)
	}
	return limit
}

func (r *Renewer) report(ctx context.Context, log *slog.Logger, err error, retry time.Duration) {
	c := r.Holder.Current()
	if expired := c.Check(time.Now()); expired != nil {
		log.ErrorContext(ctx, "cannot renew certificate", "node", c.Identity.NodeID, "in", retry, "certificate", expired, "err", err)
		return
	}
	log.WarnContext(ctx, "certificate renewal failed, will retry", "node", c.Identity.NodeID, "in", retry,
		"expires", c.NotAfter(), "err", err)
}

func (r *Renewer) next(random float64) time.Time {
	if !r.valid() {
		return time.Now()
	}
	if r.outdated() {
		return time.Now().Add(maxUrgentRetry)
	}
	leaf := r.Holder.Current().Certificate.Leaf
	return renewAt(leaf.NotBefore, leaf.NotAfter, random)
}

// valid reports whether the certificate is valid at the current time. The host's clock may be
// corrected at any moment.
func (r *Renewer) valid() bool { return r.Holder.Current().Check(time.Now()) == nil }

func (r *Renewer) outdated() bool { return r.Wanted != nil && !r.Wanted.metBy(r.Holder.Current()) }

// renewAt returns when to renew a certificate: between 50% and 80% of its lifetime. The argument "random", in [0,1),
// selects the point in that range, so that nodes that joined together do not renew together. The lifetime starts at the
// issue time, not at the backdated notBefore.
func renewAt(notBefore, notAfter time.Time, random float64) time.Time {
	issued := notBefore.Add(Backdate)
	if !issued.Before(notAfter) {
		issued = notBefore
	}
	lifetime := notAfter.Sub(issued)
	return issued.Add(time.Duration((0.5 + 0.3*random) * float64(lifetime)))
}

// wait returns true at the given time, or earlier if a renewal is requested, the certificate becomes invalid, or the
// clock is set back. In the last case, the given time came from a wrong clock. It returns false when ctx is done.
func (r *Renewer) wait(ctx context.Context, at time.Time) bool {
	was := r.valid()
	var changed <-chan struct{}
	if r.Wanted != nil {
		changed = r.Wanted.changed
	}
	now := time.Now
	if r.wallClock != nil {
		now = r.wallClock
	}
	for start := now().Round(0); ; {
		// Round strips the monotonic reading, because expiry follows the wall clock.
		left := at.Round(0).Sub(now().Round(0))
		if left <= 0 || start.Sub(now()) > maxSleep {
			return ctx.Err() == nil
		}
		timer := time.NewTimer(min(left, maxSleep))
		select {
		case <-ctx.Done():
			timer.Stop()
			return false
		case <-r.Soon:
			timer.Stop()
			return true
		case <-changed:
			timer.Stop()
			if r.outdated() {
				return true
			}
		case <-timer.C:
			if was && !r.valid() {
				return true
			}
		}
	}
}

func (r *Renewer) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	key, csr, err := NewRequest()
	if err != nil {
		return err
	}
	resp, err := r.Request(ctx, csr)
	if err != nil {
		return fmt.Errorf("request certificate: %w", err)
	}
	next, err := Accept(key, resp)
	if err != nil {
		return err
	}
	return r.Adopt(next)
}

// Adopt saves new credentials for the same node and starts using them.
func (r *Renewer) Adopt(next *Credentials) error {
	old := r.Holder.Current()
	if next.Identity.NodeID != old.Identity.NodeID || next.Identity.ClusterID != old.Identity.ClusterID {
		return fmt.Errorf("node %s of cluster %s was given the certificate of node %s of cluster %s",
			old.Identity.NodeID, old.Identity.ClusterID, next.Identity.NodeID, next.Identity.ClusterID)
	}
	if err := r.Save(next); err != nil {
		return err
	}
	r.Holder.Set(next)
	if next.Identity.Role != old.Identity.Role && r.RoleChanged != nil {
		r.RoleChanged(next.Identity.Role)
	}
	return nil
}
