package flows

import (
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
)

// DeleteUnanswered deletes the entries of the TCP connection attempts that were balanced to a task and have had no
// response, so that their retransmissions are balanced again. A node calls it when endpoints change during or after a
// time without a leader. The task's address is then still routed, although its host may be dead or it may have another
// owner. It operates in the network namespace of the calling thread.
func DeleteUnanswered(w *desired.Want) error {
	c, err := conntrack.Dial()
	if err != nil {
		return err
	}
	defer func() { go c.Close() }() // as in DeleteStale
	subnets := desired.AllSubnets(w)
	unanswered, err := collect(c, conntrack.Filter{Protocol: unix.IPPROTO_TCP}, func(f *conntrack.Flow) bool { return isUnanswered(f, subnets) })
	return errors.Join(err, deleteAll(c, unanswered))
}

func isUnanswered(f *conntrack.Flow, subnets []netip.Prefix) bool {
	return f.TCPState == conntrack.TCPSynSent && f.Called != f.Server && cidr.Contains(subnets, f.Server.Addr())
}
