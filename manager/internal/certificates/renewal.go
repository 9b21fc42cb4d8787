package certificates

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/routes"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const (
	// shortLifetime is the lifetime below which a certificate is renewed at half of it.
	shortLifetime = 10 * 24 * time.Hour
	// infoInterval is the longest interval between two requests for a certificate's renewal information. The CA may
	// select a shorter one, down to recheck.
	infoInterval = 12 * time.Hour
	// maxInfoFailures ends a round of requests early, so that a failing CA does not get one for every certificate.
	maxInfoFailures = 10
)

// untilRenewal returns the time until a certificate is due. The CA's suggestion takes precedence over the lifetime.
func untilRenewal(c *clusterpb.Certificate, now time.Time) time.Duration {
	end := c.GetNotAfter().AsTime()
	switch lifetime := end.Sub(c.GetNotBefore().AsTime()); {
	case c.GetRenewAt() != nil:
		return c.GetRenewAt().AsTime().Sub(now)
	case lifetime < shortLifetime:
		return end.Add(-lifetime / 2).Sub(now)
	default:
		return end.Add(-lifetime / 3).Sub(now)
	}
}

// selectRenewal returns the time of renewal for the CA's suggestion. It keeps a time that is still in the window,
// because repeated random choices would favor early times. It leaves a tenth of the lifetime for retries.
func selectRenewal(c *clusterpb.Certificate, info acme.RenewalInfo) *timestamppb.Timestamp {
	old, end := c.GetRenewAt().AsTime(), c.GetNotAfter().AsTime()
	switch latest := end.Add(-end.Sub(c.GetNotBefore().AsTime()) / 10); {
	case !old.Before(info.SuggestedWindow.Start) && !old.After(info.SuggestedWindow.End):
		return c.GetRenewAt()
	case info.SelectedTime.After(latest):
		return timestamppb.New(latest)
	}
	return timestamppb.New(info.SelectedTime)
}

// followRenewalInfo stores the CA's suggestions for the certificates in use (RFC 9773), until ctx is done. Its schedule
// is in memory, so that an unchanged suggestion causes no write. A new leader checks every certificate.
func followRenewalInfo(ctx context.Context, cfg Config, accounts *accounts) {
	type check struct {
		pem  []byte
		next time.Time
	}
	checks := make(map[string]check) // by host
	for ; ctx.Err() == nil; wait.Sleep(ctx, recheck) {
		st, start, earlier := cfg.Store.State(), time.Now(), checks
		checks = make(map[string]check)
		s, failures := newSession(cfg, st.Cluster().GetSpec()), 0
		for h := range st.Hosts() {
			c, last := h.GetCertificate(), earlier[h.GetId()]
			switch {
			case !feature.CertificateRenewal.In(st.Cluster()) || c.GetDirectory() != s.Directory || routes.Directory(st, h) == "" || h.GetOrder() != nil:
			case bytes.Equal(last.pem, c.GetPem()) && start.Before(last.next):
				checks[h.GetId()] = last
			case failures < maxInfoFailures && ctx.Err() == nil:
				interval, err := refreshRenewal(ctx, cfg, accounts, s, h)
				if err != nil && ctx.Err() == nil {
					failures++
					cfg.Log.WarnContext(ctx, "cannot get renewal information", "host", h.GetId(), "err", text.Clean(err.Error(), maxErr))
				}
				checks[h.GetId()] = check{c.GetPem(), start.Add(interval)}
			}
		}
	}
}

// refreshRenewal requests and stores the suggestion for a host's certificate. It returns the interval until the next
// request, also after an error.
func refreshRenewal(ctx context.Context, cfg Config, accounts *accounts, s *session, h *clusterpb.Host) (time.Duration, error) {
	var info acme.RenewalInfo
	leaf, err := spec.ParseKeyPair(h.GetCertificate().GetPem())
	if err == nil {
		_, err = accounts.directory(ctx, s)
	}
	if err == nil {
		info, err = s.GetRenewalInfo(ctx, leaf)
	}
	if errors.Is(err, acme.ErrUnsupported) {
		return infoInterval, nil
	} else if err != nil {
		return max(infoInterval/2, time.Until(s.notBefore)), err // six hours are the default of RFC 9773, 4.3.3
	}
	c := proto.CloneOf(h.GetCertificate())
	if c.RenewAt = selectRenewal(c, info); info.ExplanationURL != "" && !proto.Equal(c, h.GetCertificate()) {
		cfg.Log.InfoContext(ctx, "the CA has moved the renewal of a certificate", "host", h.GetId(), "explanation", text.Clean(info.ExplanationURL, maxErr))
	}
	find := func(st *state.State) *clusterpb.Host {
		if current, _ := st.Host(h.GetId()); bytes.Equal(current.GetCertificate().GetPem(), c.GetPem()) && current.GetOrder() == nil {
			return current
		}
		return nil
	}
	interval := infoInterval
	if info.RetryAfter != nil {
		interval = min(interval, time.Until(*info.RetryAfter))
	}
	return interval, update(ctx, cfg.Store, find, func(next *raftpb.SetCertificate) { next.Certificate = c })
}
