package listen

import (
	"errors"
	"time"

	"github.com/muster/muster/internal/quota"
)

const (
	// maxHandshakes and maxHandshakesPerAddr limit concurrent handshakes, in total and per address. Each
	// handshake holds a connection and memory for an unauthenticated peer. Node addresses have a
	// separate quota of the same size.
	maxHandshakes, maxHandshakesPerAddr = 512, 64

	// maxUnproven limits the failed or unauthenticated handshakes per address in each unprovenPeriod. Each handshake
	// costs a signature. Node addresses are exempt.
	maxUnproven, unprovenPeriod = 200, 10 * time.Second
)

// admission decides, by source address only, whether a peer may start a handshake.
type admission struct {
	nodes, others *quota.Quota
	unproven      *quota.Failures
	// anonymous limits the connections that have completed the handshake without a valid credential.
	anonymous *quota.Quota
}

func newAdmission() admission {
	return admission{
		nodes:     quota.New(maxHandshakes, maxHandshakesPerAddr),
		others:    quota.New(maxHandshakes, maxHandshakesPerAddr),
		unproven:  quota.NewFailures(maxUnproven, unprovenPeriod),
		anonymous: quota.New(maxAnonymous, maxAnonymousPerAddr),
	}
}

// admit returns a function to call when the handshake is over, or an error if the handshake is not
// allowed.
func (a admission) admit(source string, isNode bool) (release func(), err error) {
	from := a.others
	if isNode {
		from = a.nodes
	} else if !a.unproven.Allow(source, time.Now()) {
		return nil, errors.New("too many handshakes without a valid certificate")
	}
	release, ok := from.Take(source)
	if !ok {
		return nil, errors.New("too many concurrent handshakes")
	}
	return release, nil
}
