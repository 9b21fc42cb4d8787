package dns

import (
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/internal/histogram"
)

// Stats count the queries that a resolver has answered since its process began. Each
// query is in one of the four counters.
type Stats struct {
	// Cluster were about names of the cluster.
	Cluster uint64 `json:"cluster"`
	// Forwarded were answered by upstream servers or from the cache of their answers.
	Forwarded uint64 `json:"forwarded"`
	// Failed were for upstream servers, which failed, refused or were silent.
	Failed uint64 `json:"failed"`
	// Refused were malformed or not allowed.
	Refused uint64 `json:"refused"`
	// Upstream is how long forwarded and failed queries took.
	Upstream histogram.Counts `json:"upstream"`
}

// Stats returns what the resolver reported last, which it does every second.
func (f *Feed) Stats() Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.said.Stats
}

// counters are Stats while they are counted.
type counters struct {
	cluster, forwarded, failed, refused atomic.Uint64
	upstream                            histogram.Histogram
}

// forwarding wraps what sends the answer to a query that is forwarded now.
func (c *counters) forwarding(send func(*dns.Msg)) func(*dns.Msg) {
	began := time.Now()
	return func(m *dns.Msg) {
		c.upstream.Since(began)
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
