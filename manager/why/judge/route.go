package judge

import (
	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/routes"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// diagnoseRoutes checks the hosts in the service's routes, and reports each host whose certificate is missing, invalid
// or not renewed.
func diagnoseRoutes(c *Case) (found []finding) {
	for h := range state.HostsOf(c.state, c.service.GetId()) {
		cause, s := whypb.Cause_CAUSE_ROUTE_CERTIFICATE_INVALID, routes.Status(c.state, h, c.now)
		switch s.GetState() {
		case controlpb.CertificateStatus_STATE_UNSPECIFIED, controlpb.CertificateStatus_STATE_VALID:
			continue
		case controlpb.CertificateStatus_STATE_PENDING:
			cause = whypb.Cause_CAUSE_ROUTE_CERTIFICATE_PENDING
		case controlpb.CertificateStatus_STATE_FAILED:
			cause = whypb.Cause_CAUSE_ROUTE_ORDER_FAILED
		case controlpb.CertificateStatus_STATE_EXPIRED, controlpb.CertificateStatus_STATE_INVALID:
		}
		text := h.GetId() + detail(s.GetMessage())
		if found = append(found, finding{cause: cause, text: text}); len(found) <= maxListed {
			c.chain.addf("route", causes.Explain(cause).Verdict == broken, "%s", text)
		}
	}
	return found
}
