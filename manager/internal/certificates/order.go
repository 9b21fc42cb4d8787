package certificates

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/acme"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	// spreadTimeout limits the wait for all nodes to have the challenge. Validation can still succeed after the
	// timeout, because the CA might not connect to the lagging node.
	spreadTimeout = 30 * time.Second
	// maxField is the maximum length in bytes of an order's URL and a challenge's token. Both are stored.
	maxField = 2048
)

// obtain orders a certificate, or resumes the stored order. Each step follows the status that the CA reports, so it is
// safe to repeat.
func (a *attempt) obtain(ctx context.Context, client *acme.Client, stored *clusterpb.CertificateOrder) (*clusterpb.Certificate, error) {
	order, stored, err := a.open(ctx, client, stored)
	if err != nil {
		return nil, err
	}
	if order.Status == acme.StatusPending {
		if err := a.authorize(ctx, client, order, stored); err != nil {
			return nil, err
		}
	}
	if order, err = client.WaitOrder(ctx, order.URI); err != nil {
		return nil, fmt.Errorf("wait for the order: %w", err)
	}
	var chain [][]byte
	if order.Status == acme.StatusValid {
		chain, err = client.FetchCert(ctx, order.CertURL, true)
	} else {
		csr := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{a.host}}, parseKey(stored.GetKey())))
		chain, _, err = client.CreateCertFromOrder(ctx, order, csr, true)
	}
	if err != nil {
		return nil, fmt.Errorf("finalize the order: %w", err)
	}
	return accept(a.host, client.DirectoryURL, slices.Concat(encodeChain(chain...), stored.GetKey()), time.Now())
}

// open returns the order of an interrupted attempt if the CA still has that order. Otherwise open creates an order,
// and stores the order's URL together with a new key. A later leader can thus fetch the certificate even if this
// leader has already finalized the order.
func (a *attempt) open(ctx context.Context, client *acme.Client, stored *clusterpb.CertificateOrder) (*acme.Order, *clusterpb.CertificateOrder, error) {
	if stored.GetUrl() != "" {
		if order, err := client.GetOrder(ctx, stored.GetUrl()); err == nil && order.Status != acme.StatusInvalid {
			return order, stored, nil
		}
	}
	order, err := client.AuthorizeOrder(ctx, acme.DomainIDs(a.host))
	if err != nil {
		return nil, nil, fmt.Errorf("create the order: %w", err)
	}
	if !isStorable(order.URI) {
		return nil, nil, errors.New("create the order: the response has no valid URL")
	}
	stored = proto.CloneOf(stored)
	stored.Url, stored.Key, stored.Challenges = order.URI, newKey(), nil
	return order, stored, a.record(ctx, nil, stored)
}

func isStorable(s string) bool {
	return s != "" && len(s) <= maxField && !slices.ContainsFunc([]byte(s), func(b byte) bool { return b <= ' ' || b > '~' })
}

// authorize proves control of the host for each pending authorization of the order.
func (a *attempt) authorize(ctx context.Context, client *acme.Client, order *acme.Order, stored *clusterpb.CertificateOrder) error {
	for _, url := range order.AuthzURLs {
		authorization, err := client.GetAuthorization(ctx, url)
		if err != nil {
			return fmt.Errorf("get the authorization: %w", err)
		}
		if authorization.Status == acme.StatusValid {
			continue
		}
		challenge := choose(authorization.Challenges, stored.GetFailures())
		if challenge == nil {
			return errors.New("the CA offers neither an http-01 nor a tls-alpn-01 challenge")
		}
		if err := a.solve(ctx, client, url, challenge, stored); err != nil {
			return fmt.Errorf("%s challenge: %w", challenge.Type, err)
		}
	}
	return nil
}

// choose selects HTTP-01 first, and then alternates between TLS-ALPN-01 and HTTP-01 after each failure. A failed
// challenge invalidates its order, so one attempt cannot try both.
func choose(offered []*acme.Challenge, failures uint32) *acme.Challenge {
	types := []string{"http-01", "tls-alpn-01"}
	if failures%2 == 1 {
		slices.Reverse(types)
	}
	for _, t := range types {
		if i := slices.IndexFunc(offered, func(c *acme.Challenge) bool { return c.Type == t && isStorable(c.Token) }); i >= 0 {
			return offered[i]
		}
	}
	return nil
}

// solve publishes the response to a challenge on all nodes, and waits for the CA to validate it.
func (a *attempt) solve(ctx context.Context, client *acme.Client, url string, challenge *acme.Challenge, stored *clusterpb.CertificateOrder) error {
	next := proto.CloneOf(stored)
	next.Challenges = map[string]string{challenge.Token: must(client.HTTP01ChallengeResponse(challenge.Token))}
	if err := a.record(ctx, nil, next); err != nil {
		return err
	}
	if challenge.Status == acme.StatusPending {
		a.awaitNodes(ctx)
		if _, err := client.Accept(ctx, challenge); err != nil {
			return err
		}
	}
	_, err := client.WaitAuthorization(ctx, url)
	if rejected, ok := errors.AsType[*acme.AuthorizationError](err); ok && len(rejected.Errors) > 0 {
		if problem, ok := errors.AsType[*acme.Error](rejected.Errors[0]); ok && problem.Detail != "" {
			return errors.New(problem.Detail)
		}
	}
	return err
}

// awaitNodes waits until every live node has applied the last write of the host's order, or until spreadTimeout.
func (a *attempt) awaitNodes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	written := a.current(a.Store.State()).GetVersion()
	for mark, risen := a.LowWaterMark(); mark < written; mark, risen = a.LowWaterMark() {
		select {
		case <-ctx.Done():
			return
		case <-risen:
		case <-time.After(time.Second): // also poll: risen is nil until the dispatcher has started its term
		}
	}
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
	c := &clusterpb.Certificate{Pem: pair, Directory: directory, NotBefore: timestamppb.New(leaf.NotBefore), NotAfter: timestamppb.New(leaf.NotAfter)}
	if untilRenewal(c, now) <= 0 {
		return nil, fmt.Errorf("the new certificate expires at %s and is already due for renewal: check the leader's clock", leaf.NotAfter.Format(time.RFC3339))
	}
	return c, nil
}
