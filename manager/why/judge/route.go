package judge

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/routes"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// secretNotice is the advance warning for the expiry of a certificate that muster cannot renew.
	secretNotice = 14 * 24 * time.Hour
	// An expiry is imminent in the last lastShare of a certificate's lifetime, but for at most lastDays. Renewals start
	// in the last third.
	lastShare, lastDays = 6, 7 * 24 * time.Hour
)

// diagnoseRoutes checks the hosts in the service's routes, and reports each host whose certificate is missing, invalid
// or not renewed, or whose authentication server is missing.
func (c *Case) diagnoseRoutes() (found []finding) {
	for h := range state.HostsOf(c.state, c.service.GetId()) {
		f, missing := diagnoseLogin(c.state, h, c.service.GetId())
		if !missing {
			f, _ = diagnoseHost(c.state, h, c.now)
		}
		if f.cause == whypb.Cause_CAUSE_NONE {
			continue
		}
		if found = append(found, f); len(found) <= maxListed {
			c.chain.addf("route", causes.Explain(f.cause).Verdict == broken, "%s", f.text)
		}
	}
	return found
}

// diagnoseHost diagnoses a host's certificate. The expiry is nil if the host has none.
func diagnoseHost(st *state.State, h *clusterpb.Host, now time.Time) (f finding, expiry *timestamppb.Timestamp) {
	s := routes.Status(st, h, now)
	f = finding{cause: whypb.Cause_CAUSE_NONE, text: h.GetId() + detail(s.GetMessage())}
	f.args = causes.Args{Host: h.GetId(), Secret: state.Secured(h).GetSecret()}
	switch end := s.GetNotAfter().AsTime(); {
	case s == nil:
	case routes.Directory(st, h) != "" && h.GetOrder().GetFailures() > 0, // also the cause of an expiry
		s.GetState() == controlpb.CertificateStatus_STATE_FAILED:
		f.cause, f.hasDNSProvider = whypb.Cause_CAUSE_ROUTE_ORDER_FAILED, st.Cluster().GetSpec().GetAcme().GetDns() != nil
	case s.GetState() == controlpb.CertificateStatus_STATE_PENDING:
		f.cause = whypb.Cause_CAUSE_ROUTE_CERTIFICATE_PENDING
	case s.GetState() != controlpb.CertificateStatus_STATE_VALID:
		f.cause = whypb.Cause_CAUSE_ROUTE_CERTIFICATE_INVALID
	case state.Secured(h).GetSecret() != "" && end.Sub(now) < secretNotice:
		f.cause = whypb.Cause_CAUSE_ROUTE_CERTIFICATE_EXPIRING
		f.text += ": the certificate in secret " + state.Secured(h).GetSecret() + " expires at " + end.Format(time.RFC3339)
	case routes.Directory(st, h) == spec.NoACMEDirectory && end.Sub(now) < min(secretNotice, routes.Lifetime(st, h)/3):
		f.cause, f.remedy = whypb.Cause_CAUSE_ROUTE_CERTIFICATE_EXPIRING, "Turn the orders on (muster swarm update --acme-directory), or use tls=internal or tls=SECRET."
		f.text += ": the certificate expires at " + end.Format(time.RFC3339) + ", and the cluster orders no certificates"
	}
	if f.cause == whypb.Cause_CAUSE_ROUTE_ORDER_FAILED && s.GetNotAfter().AsTime().After(now) {
		f.text += "; the current certificate expires at " + s.GetNotAfter().AsTime().Format(time.RFC3339)
	}
	return f, s.GetNotAfter()
}

// RouteFindings returns a finding for each host whose certificate is unusable or at risk, or whose authentication
// server is missing, or whose DNS records fail. A valid certificate is a warning until its expiry is imminent.
func RouteFindings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	for host, err := range st.Secrets().GetPublishedHosts() {
		if err != "" {
			subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_ROUTE, Id: host, Name: host}
			found = append(found, NewFinding(subject, whypb.Cause_CAUSE_ROUTE_DNS_FAILED, "cannot update the DNS records of "+host+": "+err))
		}
	}
	for h := range st.Hosts() {
		subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_ROUTE, Id: h.GetId(), Name: h.GetId()}
		if f, missing := diagnoseLogin(st, h, ""); missing {
			found = append(found, NewFinding(subject, f.cause, f.text))
		}
		f, expiry := diagnoseHost(st, h, now)
		if f.cause == whypb.Cause_CAUSE_NONE || f.cause == whypb.Cause_CAUSE_ROUTE_CERTIFICATE_PENDING {
			continue
		}
		e := f.entry(subject, remedies(f, "", ""))
		if now.After(expiry.AsTime()) {
			e.StartedAt = expiry
		} else {
			causes.Rate(e, causes.StillWorks|causes.Imminent.If(expiry.AsTime().Sub(now) < min(lastDays, routes.Lifetime(st, h)/lastShare)))
		}
		found = append(found, e)
	}
	return found
}
