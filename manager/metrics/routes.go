package metrics

import (
	"time"

	"github.com/muster/muster/internal/metric"
	"github.com/muster/muster/manager/internal/routes"
	"github.com/muster/muster/raftstore/state"
)

// collectRoutes exports the state of the certificate of each host that has a route with TLS.
func collectRoutes(out metric.Out, st *state.State) {
	expiry := out.Gauge("muster_route_certificate_expiry_timestamp_seconds", "When the certificate of a host expires; 0 if it has none.", "host")
	failures := out.Gauge("muster_route_certificate_order_failures", "Failed attempts to order the next certificate of a host.", "host")
	now := time.Now()
	for h := range st.Hosts() {
		if s := routes.Status(st, h, now); s != nil {
			expiry.Set(float64(s.GetNotAfter().GetSeconds()), h.GetId())
			failures.Set(float64(h.GetOrder().GetFailures()), h.GetId())
		}
	}
}
