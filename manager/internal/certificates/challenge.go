package certificates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/muster/muster/manager/internal/dns01"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// spreadTimeout limits the wait for all nodes to have the challenge. Validation can still succeed after the timeout,
// because the CA might not connect to the lagging node.
const spreadTimeout = 30 * time.Second

// pollRound is the interval at which the challenges of a pending authorization are checked for errors.
const pollRound = 10 * time.Second

// authorize proves control of the host for each pending authorization of the order.
func (a *attempt) authorize(ctx context.Context, st *state.State, order acme.Order) error {
	for _, url := range order.Authorizations {
		authorization, err := a.ca.GetAuthorization(ctx, a.ca.account, url)
		if err != nil {
			return describe("get the authorization", err)
		}
		// If an earlier attempt has requested the validation, its response is still published, except for a DNS record
		// after a long backoff.
		i := slices.IndexFunc(authorization.Challenges, func(c acme.Challenge) bool {
			return c.Status == acme.StatusProcessing && (c.Type != acme.ChallengeTypeDNS01 || a.current(st).GetRecord() != nil)
		})
		step := "validation"
		if i >= 0 {
			step = authorization.Challenges[i].Type + " challenge"
		} else if authorization.Status == acme.StatusPending {
			challenge, record, err := a.choose(ctx, st, authorization.Challenges)
			if err != nil {
				return err
			}
			step = challenge.Type + " challenge"
			if authorization, err = a.solve(ctx, url, challenge, record); err != nil {
				return describe(step, err)
			}
		}
		if err := a.awaitValidation(ctx, step, authorization); err != nil {
			return err
		}
	}
	return nil
}

// awaitValidation polls an authorization until it is final, or until a challenge has an error. A CA may leave a failed
// challenge pending, and validate it again later or on request (RFC 8555, 8.2), so such an error keeps the order.
func (a *attempt) awaitValidation(ctx context.Context, step string, authorization acme.Authorization) error {
	for {
		round, cancel := context.WithTimeout(ctx, pollRound)
		result, err := a.ca.PollAuthorization(round, a.ca.account, authorization)
		isOver := round.Err() != nil && ctx.Err() == nil
		cancel()
		switch {
		case err == nil:
			return nil
		case result.Status != acme.StatusPending:
			return finalError{describe(step, err)}
		}
		if isOver { // a round may be shorter than the CA's response time
			authorization, err = a.ca.GetAuthorization(ctx, a.ca.account, authorization.Location)
		}
		if err != nil {
			return describe(step, err)
		}
		for _, c := range authorization.Challenges {
			hasFailed := c.Error != nil && c.Error.Detail+c.Error.Type != ""
			if authorization.Status == acme.StatusPending && hasFailed && strings.HasPrefix(step, c.Type) {
				return describe(step, *c.Error)
			}
		}
	}
}

// choose selects DNS-01 if the provider can publish the host's record, and then also returns that record. Otherwise it
// selects HTTP-01 first, and alternates between TLS-ALPN-01 and HTTP-01 after each failure. A failed challenge
// invalidates its order, so one attempt cannot try both.
func (a *attempt) choose(ctx context.Context, st *state.State, offered []acme.Challenge) (acme.Challenge, *clusterpb.ChallengeRecord, error) {
	find := func(kind string) int {
		return slices.IndexFunc(offered, func(c acme.Challenge) bool { return c.Type == kind && isStorable(c.Token) })
	}
	isWildcard := strings.HasPrefix(a.host, "*")
	if i := find(acme.ChallengeTypeDNS01); i >= 0 && a.dns != nil {
		record, err := a.dns.Locate(ctx, a.host)
		if err == nil {
			record.Value = offered[i].DNS01KeyAuthorization()
			return offered[i], record, nil
		}
		if isWildcard || !errors.Is(err, dns01.ErrOutside) {
			return acme.Challenge{}, nil, fmt.Errorf("dns-01 challenge: %w", err)
		}
	}
	kinds := []string{acme.ChallengeTypeHTTP01, acme.ChallengeTypeTLSALPN01}
	if a.current(st).GetOrder().GetFailures()%2 == 1 {
		slices.Reverse(kinds)
	}
	for _, kind := range kinds {
		if i := find(kind); i >= 0 && !isWildcard {
			return offered[i], nil, nil
		}
	}
	if a.dns == nil && find(acme.ChallengeTypeDNS01) >= 0 {
		return acme.Challenge{}, nil, errors.New("the CA requires a dns-01 challenge: set a DNS provider (swarm update --acme-dns)")
	}
	return acme.Challenge{}, nil, errors.New("the CA offers no supported challenge for this host")
}

// solve publishes the response to a challenge, requests its validation, and returns the authorization at url. The
// response is the record, or is served by all nodes if record is nil.
func (a *attempt) solve(ctx context.Context, url string, challenge acme.Challenge, record *clusterpb.ChallengeRecord) (_ acme.Authorization, err error) {
	if record != nil {
		err = a.publishRecord(ctx, record)
	} else {
		err = a.publishOnNodes(ctx, challenge)
	}
	if err == nil {
		_, err = a.ca.InitiateChallenge(ctx, a.ca.account, challenge)
	}
	if err != nil {
		return acme.Authorization{}, err
	}
	return a.ca.GetAuthorization(ctx, a.ca.account, url)
}

// publishOnNodes stores the response to a challenge, and waits until every live node has it, or until spreadTimeout.
func (a *attempt) publishOnNodes(ctx context.Context, challenge acme.Challenge) error {
	err := a.saveOrder(ctx, func(o *clusterpb.CertificateOrder) {
		o.Challenges = map[string]string{challenge.Token: challenge.KeyAuthorization}
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	written := a.current(a.Store.State()).GetVersion()
	for mark, risen := a.LowWaterMark(); mark < written; mark, risen = a.LowWaterMark() {
		select {
		case <-ctx.Done():
			return nil
		case <-risen:
		case <-time.After(time.Second): // also poll: risen is nil until the dispatcher has started its term
		}
	}
	return nil
}
