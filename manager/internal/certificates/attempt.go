package certificates

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/dns01"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// attemptTimeout limits one attempt, apart from its wait for DNS propagation.
	attemptTimeout = 5 * time.Minute
	// The delay after a failed attempt is firstDelay, and grows by a factor of four up to maxDelay. That gives five
	// attempts in the first hour, which is the number of failed validations that Let's Encrypt allows.
	firstDelay = 15 * time.Second
	maxDelay   = 24 * time.Hour
	// storeRetryDelay is the delay after a raft failure. A leader without a quorum soon steps down.
	storeRetryDelay = 5 * time.Second
	// maxErr is the maximum length of an error message in the state, in bytes.
	maxErr = 512
)

// attempt is one attempt to order the certificate of a host.
type attempt struct {
	Config

	accounts       *accounts
	validations    *validations
	host, settings string
	ca             *session
	// dns is nil if the cluster has no DNS provider.
	dns *dns01.Client
}

// current returns the host, or nil if the order of this attempt is no longer the host's current order.
func (a *attempt) current(st *state.State) *clusterpb.Host {
	if h, _ := st.Host(a.host); state.IsOrdering(h) && h.GetOrder().GetSettings() == a.settings {
		return h
	}
	return nil
}

// save stores the progress of the attempt. It fails if the attempt's order has been dropped or replaced.
func (a *attempt) save(ctx context.Context, edit func(*raftpb.SetCertificate)) error {
	if err := update(ctx, a.Store, a.current, edit); err != nil {
		return err
	}
	if a.current(a.Store.State()) == nil {
		return context.Canceled
	}
	return nil
}

func (a *attempt) saveOrder(ctx context.Context, edit func(*clusterpb.CertificateOrder)) error {
	return a.save(ctx, func(next *raftpb.SetCertificate) {
		next.Order = proto.CloneOf(next.GetOrder())
		edit(next.GetOrder())
	})
}

// run carries out the attempt and stores its result. If ctx is canceled, the order stays in progress.
func (a *attempt) run(ctx context.Context, st *state.State) {
	limited, cancel := context.WithTimeout(ctx, attemptTimeout+a.dnsWait(st))
	defer cancel()
	c, failure := a.obtain(limited, st)
	if ctx.Err() != nil || a.current(a.Store.State()) == nil {
		return
	}
	if failure != nil {
		a.Log.WarnContext(ctx, "certificate order failed", "host", a.host, "failures", a.current(st).GetOrder().GetFailures()+1, "err", text.Clean(failure.Error(), maxErr))
	}
	err := update(ctx, a.Store, a.current, func(next *raftpb.SetCertificate) {
		if failure == nil {
			install(next, c, feature.CertificateRenewal.In(st.Cluster()))
		} else {
			next.Order = format.Strip(st.Cluster(), failed(next.GetOrder(), next.GetCertificate(), failure, time.Now(), a.ca.notBefore))
		}
	})
	if err != nil && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot record a certificate order", "host", a.host, "err", err)
		wait.Sleep(ctx, storeRetryDelay)
	}
}

// failed returns the updated order after a failed attempt. served is the host's certificate, if any. notBefore is the
// end of a delay that the CA has demanded.
func failed(before *clusterpb.CertificateOrder, served *clusterpb.Certificate, err error, now, notBefore time.Time) *clusterpb.CertificateOrder {
	delay := wait.Delay(firstDelay, maxDelay, 2*before.GetFailures()+1)
	if left := served.GetNotAfter().AsTime().Sub(now); left > 0 {
		delay = min(delay, max(left/2, recheck)) // a short-lived certificate must not expire during one delay
	}
	order := proto.CloneOf(before)
	if _, isFinal := errors.AsType[finalError](err); isFinal {
		order.Url, order.Key, order.Challenges = "", nil, nil
	}
	coded, _ := errors.AsType[codedError](err)
	order.Failures, order.Err, order.Failure = before.GetFailures()+1, text.Clean(err.Error(), maxErr), cmp.Or(coded.code, clusterpb.CertificateOrder_FAILURE_OTHER)
	order.RetryAt = timestamppb.New(now.Add(max(delay, notBefore.Sub(now))))
	return order
}
