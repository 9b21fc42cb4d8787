package authz

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// checkSilence checks that the user may update the subject of a silence.
func (s *Scope) checkSilence(target *clusterpb.Silence) error {
	switch id := target.GetSubject().GetId(); target.GetSubject().GetKind() {
	case clusterpb.FindingSubject_KIND_SERVICE:
		return s.service(access.UpdateService, id)
	case clusterpb.FindingSubject_KIND_VOLUME:
		return s.Named(access.UpdateVolume, event.Volume, id)
	case clusterpb.FindingSubject_KIND_NODE:
		return access.Check(s.user, access.UpdateNode)
	case clusterpb.FindingSubject_KIND_ROUTE:
		if routes := silencedRoutes(s.st, target); len(routes) > 0 {
			return checkEach(routes, func(r *clusterpb.HostRoute) error { return s.check(access.UpdateService, routeOwner(s.st, r)) })
		}
	default:
	}
	return access.CheckAdmin(s.user, "a silence of this subject")
}

// silencedRoutes returns the routes that a silence affects. A host's certificate and DNS records serve all its routes.
func silencedRoutes(st *state.State, s *clusterpb.Silence) []*clusterpb.HostRoute {
	h, _ := st.Host(s.GetSubject().GetId())
	if s.GetSubject().GetName() == h.GetId() && finding.CauseOf(s.GetCode()) != whypb.Cause_CAUSE_ROUTE_FAILING {
		return h.GetRoutes()
	}
	return silence.Routes(h, s.GetSubject())
}

func (d diff) silence(silenceID string) error {
	old, _ := state.Silence(d.before.st, silenceID)
	next, _ := state.Silence(d.after.st, silenceID)
	return d.before.checkSilence(cmp.Or(next, old))
}

func (f filter) canReadSilence(s *clusterpb.Silence) bool {
	switch s.GetSubject().GetKind() {
	case clusterpb.FindingSubject_KIND_SERVICE, clusterpb.FindingSubject_KIND_VOLUME:
		return f.canReadFinding(&clusterpb.Finding{Subject: s.GetSubject()})
	case clusterpb.FindingSubject_KIND_ROUTE:
		isReadable := func(r *clusterpb.HostRoute) bool { return f.canRead(routeOwner(f.st, r)) }
		return !f.scoped() || slices.ContainsFunc(silencedRoutes(f.st, s), isReadable)
	default:
		return !f.scoped()
	}
}
