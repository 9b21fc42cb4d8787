package derive

import (
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/network"
)

func networkSubject(n *clusterpb.Network) subject {
	return subject{kind: event.Network, id: n.GetId(), name: n.GetSpec().GetName(), labels: n.GetSpec().GetLabels()}
}

// networkEvents adds the events of a network. It checks the Removed flag, because the ingress
// network stays in the state after its removal.
func networkEvents(d *diff, old, now *clusterpb.Network) {
	switch was, is := old != nil && !old.GetRemoved(), now != nil && !now.GetRemoved(); {
	case is && !was:
		d.add(networkSubject(now), event.Create, "", attributes{"type": network.Driver(now), "subnets": strings.Join(now.GetSubnets(), ",")})
	case was && !is:
		d.add(networkSubject(old), event.Destroy, "", attributes{"type": network.Driver(old)})
	case is:
		a := attributes{}
		a.compare("encrypted", strconv.FormatBool(old.GetEncrypted()), strconv.FormatBool(now.GetEncrypted()))
		d.update(networkSubject(now), "", a)
	}
}
