package routes

import (
	"fmt"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// clockSkew is how far in the future the validity of a new certificate may start.
const clockSkew = 5 * time.Minute

// checkValidity rejects a change that installs a certificate from a secret outside its validity period. It accepts the
// certificate that the host already has, so that an expiry does not block other changes. As in Kubernetes, it also
// accepts any certificate for a new host of a balancer.
func checkValidity(before, after *state.State, r *clusterpb.HostRoute, now time.Time) error {
	old, _ := before.Host(r.GetRoute().GetHost())
	next, _ := after.Host(r.GetRoute().GetHost())
	name := state.Secured(next).GetSecret()
	content := state.RouteSecret(after, name)
	if name == "" || r.GetBalancer() && state.Secured(old) == nil {
		return nil
	}
	switch leaf := firstCertificate(content); {
	case leaf == nil: // checkSource reports the cause
	case leaf.Equal(firstCertificate(state.RouteSecret(before, state.Secured(old).GetSecret()))):
	case now.After(leaf.NotAfter):
		return fmt.Errorf("the certificate in secret %s expired at %s", name, leaf.NotAfter.Format(time.RFC3339))
	case now.Add(clockSkew).Before(leaf.NotBefore):
		return fmt.Errorf("the certificate in secret %s is not valid before %s", name, leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}
