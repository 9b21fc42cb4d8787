package dns

import (
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/internal/histogram"
)

// Stats counts the queries that a resolver has answered since its process started. Each query is in
// exactly one of the four counters.
type Stats struct {
	// Cluster counts queries for cluster names.
	Cluster uint64 `json:"cluster"`
	// Forwarded counts queries answered by upstream servers or from the cache.
	Forwarded uint64 `json:"forwarded"`
	// Failed counts queries whose upstream servers failed, refused or did not respond. It also counts queries that
	// exceeded the limit on pending upstream queries or on a chain of aliases.
	Failed uint64 `json:"failed"`
	// Refused counts queries that were malformed or not allowed.
	Refused uint64 `json:"refused"`
	// Upstream is the latency of forwarded and failed queries.
	Upstream histogram.Counts `json:"upstream"`
}

// Stats returns the resolver's last report. The resolver reports changed counters every second.
func (f *Feed) Stats() Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastStatus.Stats
}

// counters holds the live values for Stats.
type counters struct {
	cluster, forwarded, failed, refused atomic.Uint64
	upstream                            histogram.Histogram
}

// forwarding wraps send to record the result and latency of a forwarded query. The latency is measured from this call.
func (c *counters) forwarding(send func(*dns.Msg)) func(*dns.Msg) {
	start := time.Now()
	return func(m *dns.Msg) {
		c.upstream.Since(start)
		if m.Rcode == dns.RcodeSuccess || m.Rcode == dns.RcodeNameError {
			c.forwarded.Add(1)
		} else {
			c.failed.Add(1)
		}
		send(m)
	}
}

func (c *counters) stats() Stats {
	return Stats{
		Cluster: c.cluster.Load(), Forwarded: c.forwarded.Load(), Failed: c.failed.Load(), Refused: c.refused.Load(),
		Upstream: c.upstream.Counts(),
	}
}
