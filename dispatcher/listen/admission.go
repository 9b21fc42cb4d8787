package listen

import (
	"errors"
	"time"

	"github.com/muster/muster/internal/quota"
)

const (
	// maxHandshakes at once, in all and from one address: each holds a connection and
	// some memory, for a peer that proved nothing yet. The addresses of nodes have as
	// many again for themselves.
	maxHandshakes, maxHandshakesEach = 512, 64

	// maxUnproven is how many handshakes of one address may fail, or end as a
	// stranger's, in an unprovenPeriod: each costs a signature.
	maxUnproven, unprovenPeriod = 200, 10 * time.Second
)

// admission decides by the address alone who may begin a handshake.
type admission struct {
	nodes, others *quota.Quota
	unproven      *quota.Failures
}

func newAdmission() admission {
	return admission{
		nodes:    quota.New(maxHandshakes, maxHandshakesEach),
		others:   quota.New(maxHandshakes, maxHandshakesEach),
		unproven: quota.NewFailures(maxUnproven, unprovenPeriod),
	}
}

// admit returns what to call when the handshake is over, or why there is to be none.
func (a admission) admit(source string, isNode bool) (release func(), err error) {
	from := a.others
	if isNode {
		from = a.nodes
	} else if !a.unproven.Allow(source, time.Now()) {
		return nil, errors.New("too many handshakes without a valid certificate")
	}
	release, ok := from.Take(source)
	if !ok {
		return nil, errors.New("too many handshakes at once")
	}
	return release, nil
}
