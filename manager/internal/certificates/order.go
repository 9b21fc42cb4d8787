package certificates

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxField is the maximum length in bytes of an order's URL and a challenge's token. Both are stored.
	maxField = 2048
	// minFailuresToAbandon keeps an order for at least 85 minutes. With the backoff, a permanent fault then costs five
	// certificates in the first week, which is the number of duplicates that Let's Encrypt allows.
	minFailuresToAbandon = 5
	// minFailuresToOmitReplaces is reached after five minutes.
	minFailuresToOmitReplaces = 3
	// clockSkew is how far in the future the validity of a replacement may start.
	clockSkew = 5 * time.Minute
)

// finalError is a failure after which an order cannot yield a usable certificate. After any other failure, the next
// attempt resumes the order.
type finalError struct{ error }

// codedError is a failure that may be permanent for an order.
type codedError struct {
	error
	code clusterpb.CertificateOrder_Failure
}

// finalIfRepeated makes err final if several attempts have failed, and the last one failed on the same order in the same
// way. st is the state at the start of the attempt.
func (a *attempt) finalIfRepeated(st *state.State, err error, code clusterpb.CertificateOrder_Failure) error {
	before, now := a.current(st).GetOrder(), a.current(a.Store.State()).GetOrder()
	same := before.GetFailure() == code
	if before.GetFailure() == clusterpb.CertificateOrder_FAILURE_UNSPECIFIED { // before state format 5
		kind, _, _ := strings.Cut(err.Error(), ":")
		same = strings.HasPrefix(before.GetErr(), kind)
	}
	if same && before.GetFailures() >= minFailuresToAbandon && before.GetUrl() == now.GetUrl() {
		return finalError{err}
	}
	return codedError{err, code}
}

// obtain orders a certificate, or resumes the stored order. Each step follows the status that the CA reports, so it is
// safe to repeat.
func (a *attempt) obtain(ctx context.Context, st *state.State) (*clusterpb.Certificate, error) {
	if err := a.accounts.login(ctx, a.ca, st); err != nil {
		return nil, err
	}
	order, key, err := a.open(ctx, st)
	if err != nil {
		return nil, err
	}
	if order.Status == acme.StatusPending {
		if err := a.authorize(ctx, st, order); err != nil {
			return nil, err
		}
	}
	if order, err = a.finalize(ctx, st, order, key); err != nil {
		return nil, err
	}
	return a.download(ctx, st, order.Certificate, key)
}

// download returns the certificate of a valid order, if it can replace the host's certificate.
func (a *attempt) download(ctx context.Context, st *state.State, url string, key []byte) (*clusterpb.Certificate, error) {
	chains, err := a.ca.GetCertificateChain(ctx, a.ca.account, url)
	if err != nil && a.ca.isClientError(err) {
		return nil, a.finalIfRepeated(st, describe("the CA rejects the download of the certificate", err), clusterpb.CertificateOrder_FAILURE_DOWNLOAD_REJECTED)
	} else if err != nil {
		return nil, describe("download the certificate", err)
	}
	now := time.Now()
	c, err := accept(a.host, a.ca.Directory, slices.Concat(chains[0].ChainPEM, key), now)
	if err != nil {
		return nil, a.finalIfRepeated(st, err, clusterpb.CertificateOrder_FAILURE_UNUSABLE)
	}
	h := a.current(st)
	start, end := c.GetNotBefore().AsTime(), h.GetCertificate().GetNotAfter().AsTime()
	if start.Sub(now) > clockSkew && (now.Before(end) || len(h.GetInterim()) > 0) {
		err := fmt.Errorf("the new certificate is not valid before %s: check the clocks of the leader and the CA", start.Format(time.RFC3339))
		if start.Before(end) { // it becomes valid in time
			return nil, codedError{err, clusterpb.CertificateOrder_FAILURE_NOT_YET_VALID}
		}
		return nil, a.finalIfRepeated(st, err, clusterpb.CertificateOrder_FAILURE_NOT_YET_VALID)
	}
	// Ignore a window that has already started. Otherwise a CA that always suggests one would cause a loop of orders.
	if info := chains[0].RenewalInfo; info != nil && info.SuggestedWindow.Start.After(now) && feature.CertificateRenewal.In(st.Cluster()) {
		c.RenewAt = selectRenewal(c, *info)
	}
	return c, nil
}

// open returns the order of an earlier attempt, unless the CA reports that the order is invalid or unknown. Otherwise
// open creates an order, and stores the order's URL together with a new key. A later attempt can thus download the
// certificate even if this attempt has already finalized the order.
func (a *attempt) open(ctx context.Context, st *state.State) (order acme.Order, key []byte, err error) {
	h := a.current(st)
	if url := h.GetOrder().GetUrl(); url != "" {
		switch order, err := a.ca.GetOrder(ctx, a.ca.account, acme.Order{Location: url}); {
		case err == nil && order.Status != acme.StatusInvalid:
			return order, h.GetOrder().GetKey(), nil
		case err != nil && a.ca.status != http.StatusNotFound && !a.ca.isRejection(err):
			return order, nil, describe("resume the order", err)
		}
	}
	if order, err = a.create(ctx, st, h.GetCertificate()); err != nil {
		return order, nil, describe("create the order", err)
	}
	if !isStorable(order.Location) {
		return order, nil, errors.New("create the order: the response has no valid URL")
	}
	key = newKey()
	return order, key, a.saveOrder(ctx, func(o *clusterpb.CertificateOrder) { o.Url, o.Key, o.Challenges = order.Location, key, nil })
}

// create sends a new order. If the order names the certificate that it replaces, Let's Encrypt exempts it from rate
// limits.
func (a *attempt) create(ctx context.Context, st *state.State, old *clusterpb.Certificate) (acme.Order, error) {
	request := acme.Order{Identifiers: []acme.Identifier{{Type: "dns", Value: a.host}}, Profile: st.Cluster().GetSpec().GetAcme().GetProfile()}
	directory, err := a.ca.GetDirectory(ctx)
	if err != nil {
		return request, err
	}
	if leaf, err := spec.ParseKeyPair(old.GetPem()); err == nil && old.GetDirectory() == a.ca.Directory && directory.RenewalInfo != "" {
		replacement := request
		replacement.Replaces, _ = acme.ARIUniqueIdentifier(leaf) // empty after an error
		// The CA may have lost the certificate, or count it as replaced by an abandoned order. Pebble reports the first
		// case as a server error, which may also be transient.
		order, err := a.ca.NewOrder(ctx, a.ca.account, replacement)
		mayBeLost := a.ca.status == http.StatusInternalServerError && a.current(st).GetOrder().GetFailures() >= minFailuresToOmitReplaces
		if !a.ca.isRejection(err) && !mayBeLost {
			return order, err
		}
	}
	return a.ca.NewOrder(ctx, a.ca.account, request)
}

func isStorable(s string) bool {
	return s != "" && len(s) <= maxField && !slices.ContainsFunc([]byte(s), func(b byte) bool { return b <= ' ' || b > '~' })
}

// finalize waits until an order is ready, sends the certificate request, and waits until the order is valid.
func (a *attempt) finalize(ctx context.Context, st *state.State, order acme.Order, key []byte) (_ acme.Order, err error) {
	for polls := uint32(0); order.Status == acme.StatusPending || order.Status == acme.StatusProcessing; polls++ {
		if polls > 0 {
			wait.Sleep(ctx, wait.Delay(time.Second, 8*time.Second, polls))
		}
		if order, err = a.ca.GetOrder(ctx, a.ca.account, order); err != nil {
			return order, describe("wait for the order", err)
		}
	}
	if order.Status == acme.StatusReady {
		csr := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{a.host}}, parseKey(key)))
		order, err = a.ca.FinalizeOrder(ctx, a.ca.account, order, csr)
	}
	switch {
	case order.Status == acme.StatusInvalid && order.Error != nil:
		return order, finalError{describe("the order is invalid", *order.Error)}
	case err != nil && a.ca.isClientError(err):
		return order, a.finalIfRepeated(st, describe("the CA rejects the finalization of the order", err), clusterpb.CertificateOrder_FAILURE_FINALIZATION_REJECTED)
	case err != nil && order.Status != acme.StatusInvalid:
		return order, describe("finalize the order", err)
	case order.Status != acme.StatusValid:
		return order, finalError{fmt.Errorf("the order has the status %q", order.Status)}
	}
	return order, nil
}

// accept checks a certificate from the CA. It rejects a certificate that is already due for renewal. Otherwise the
// controller would order new certificates in a loop.
func accept(host, directory string, pair []byte, now time.Time) (*clusterpb.Certificate, error) {
	leaf, err := spec.ParseKeyPair(pair)
	if err == nil {
		err = leaf.VerifyHostname(host)
	}
	if err != nil {
		return nil, fmt.Errorf("the CA returned an unusable certificate: %w", err)
	}
	c := &clusterpb.Certificate{Pem: spec.RepairPEM(pair), Directory: directory, NotBefore: timestamppb.New(leaf.NotBefore), NotAfter: timestamppb.New(leaf.NotAfter)}
	if untilRenewal(c, now) <= 0 {
		return nil, fmt.Errorf("the new certificate expires at %s and is already due for renewal: check the leader's clock", leaf.NotAfter.Format(time.RFC3339))
	}
	return c, nil
}
