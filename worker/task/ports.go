package task

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

const (
	// listenTimeout limits the wait for a task without a check to listen on its ports. After the timeout, the task counts
	// as running anyway, unless awaitsFirstListener applies.
	listenTimeout = listening.Timeout
	// exposedTimeout replaces listenTimeout for the exposed ports of an image. It is short, because not every container
	// of such an image runs a server.
	exposedTimeout = 3 * time.Second
	// firstEphemeralPort starts the default range from which Linux picks a port. A successor would get another one.
	firstEphemeralPort = 32768
)

// expectedPorts are the TCP ports on which a task gets connections. Each list is sorted.
type expectedPorts struct {
	published []uint32
	// routed are the targets of routes and balancers.
	routed []uint32
	// exposed are set only for a task that has no other ports and is reached by name; see [listenerWatch.namedPorts].
	exposed []uint32
	// inherited are the ports on which earlier tasks listened.
	inherited []uint32
	// isSlow is set if earlier tasks opened ports after their start. One of them may not have opened its last port yet.
	isSlow bool
}

func (e expectedPorts) all() []uint32 { return listening.Union(e.published, e.routed, e.exposed) }

// isSatisfied reports whether a task with these silent ports is evidently ready. It must listen on all published ports,
// or on those that earlier tasks had open from their start. Without published ports, one port is enough, because a
// balancer or an image may list ports that only some tasks serve.
func (e expectedPorts) isSatisfied(silent []uint32) bool {
	if len(listening.Common(e.published, e.inherited)) > 0 && !e.isSlow {
		return len(listening.Common(e.inherited, silent)) == 0
	}
	if len(e.published) > 0 {
		return len(listening.Common(e.published, silent)) == 0
	}
	return len(silent) < len(e.all())
}

// canServeAlone reports whether a task with these silent ports is of use while no other replica serves. It must listen on an
// inherited port, and on its routed ports, because the traffic check would count their failed requests.
func (e expectedPorts) canServeAlone(silent []uint32) bool {
	open := listening.Without(e.all(), silent)
	return len(listening.Common(e.inherited, open)) > 0 && len(listening.Common(e.routed, silent)) == 0
}

// timeout returns how long a task without a check has to satisfy e.
func (e expectedPorts) timeout() time.Duration {
	switch {
	case len(e.exposed) > 0:
		return exposedTimeout
	case len(e.all()) > 0:
		return listenTimeout
	}
	return 0
}

// awaitsFirstListener reports whether a task keeps waiting after the timeout, because an earlier task listened and this one
// has no listener at all. It then has nothing to serve. A task with a published UDP port may.
func awaitsFirstListener(t *clusterpb.Task, s portScan, waited time.Duration) bool {
	hasUDP := slices.ContainsFunc(t.GetPorts(), func(p *clusterpb.Port) bool { return !port.IsTCP(p) })
	isDeaf := len(s.silent) > 0 && len(s.open())+len(s.others) == 0
	return isDeaf && !hasUDP && len(listening.Inherited(t)) > 0 && waited < listening.Patience(t, listening.Grace)
}

func publishedTargets(t *clusterpb.Task) (ports []uint32) {
	for _, p := range t.GetPorts() {
		if port.IsTCP(p) {
			ports = append(ports, p.GetTarget())
		}
	}
	return listening.Union(ports)
}

func convertPorts[To, From uint16 | uint32](ports []From) []To {
	converted := make([]To, len(ports))
	for i, p := range ports {
		converted[i] = To(p)
	}
	return converted
}
