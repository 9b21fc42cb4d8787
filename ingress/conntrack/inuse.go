package conntrack

import (
	"slices"
	"strconv"
	"sync"

	"github.com/muster/muster/internal/host/sysctl"
)

// The kernel's flags for one side of a TCP flow (IP_CT_TCP_FLAG_*).
const (
	tcpSentFirstFIN   = 0x04
	tcpUnacknowledged = 0x10
)

// idleSeconds is how long a connection that its server has closed remains in use after its last packet.
const idleSeconds = 5

// InUse returns a predicate for the open TCP connections that are in use. That excludes an idle connection that the
// server has closed, which a client's pool may keep for an hour. Use the predicate for one listing, on a thread in the
// flows' network namespace.
func InUse() func(*Flow) bool {
	timeouts := sync.OnceValue(halfClosedTimeouts)
	return func(f *Flow) bool {
		serverIsDone := f.TCPState == TCPCloseWait && f.replyFlags&(tcpSentFirstFIN|tcpUnacknowledged) == tcpSentFirstFIN
		if !serverIsDone {
			return f.IsOpen()
		}
		// The kernel does not report the time of the last packet, but that packet has set one of the timeouts.
		return slices.ContainsFunc(timeouts(), func(timeout int64) bool {
			idle := timeout - int64(f.expiresIn)
			return idle >= 0 && idle <= idleSeconds
		})
	}
}

// halfClosedTimeouts returns the timeouts, in seconds, that a packet can set in the state CLOSE_WAIT. The shorter ones
// apply while data is unacknowledged, and after retransmissions or a zero window.
func halfClosedTimeouts() (timeouts []int64) {
	for _, name := range []string{"close_wait", "unacknowledged", "max_retrans"} {
		text, _ := sysctl.Read("net/netfilter/nf_conntrack_tcp_timeout_" + name) // the sysctls exist if flows do
		if seconds, err := strconv.ParseInt(text, 10, 64); err == nil {
			timeouts = append(timeouts, seconds)
		}
	}
	return timeouts
}
