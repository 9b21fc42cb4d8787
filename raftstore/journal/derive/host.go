package derive

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/stack"
)

// hostEvents reports a new certificate or a failed order. It adds one event for each service that has a route on the
// host. For a balancer's route, the event belongs to the balancer's stack. Changes to the routes themselves are
// reported as changes to the service or balancer.
func hostEvents(d *diff, old, now *clusterpb.Host) {
	action, reason, a := "", "", attributes{"host": now.GetId()}
	c := now.GetCertificate()
	isSame := func(other *clusterpb.Certificate) bool { return bytes.Equal(c.GetPem(), other.GetPem()) }
	switch {
	case c != nil && !isSame(old.GetCertificate()) && !slices.ContainsFunc(old.GetSpares(), isSame):
		action, a["issuer"], a["expires"] = "certificate: issued", cmp.Or(c.GetDirectory(), "internal"), c.GetNotAfter().AsTime().Format(time.RFC3339)
	case now.GetOrder().GetFailures() > old.GetOrder().GetFailures():
		action, reason, a["failures"] = "certificate: failed", now.GetOrder().GetErr(), number(now.GetOrder().GetFailures())
	default:
		return
	}
	reported := make(map[string]bool)
	for _, r := range now.GetRoutes() {
		s := subject{kind: event.Stack, id: r.GetStack(), name: r.GetStack(), labels: map[string]string{stack.Label: r.GetStack()}}
		if svc, ok := d.after.Service(r.GetOwnerId()); ok {
			s = serviceSubject(svc)
		}
		if !reported[s.id] {
			reported[s.id] = true
			d.add(s, action, reason, a)
		}
	}
}
