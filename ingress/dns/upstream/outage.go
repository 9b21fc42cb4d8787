package upstream

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/miekg/dns"
)

const (
	// testInterval is the time between test queries. minOutage is how long lookups must fail before that is reported.
	testInterval, minOutage = 5 * time.Second, 15 * time.Second
	// Servers that have never worked are reported only while clients need them: from failures at most maxGap apart,
	// until there has been none for maxIdle.
	maxGap, maxIdle = 15 * time.Second, 5 * time.Minute
)

// Outage describes a failure of all of the node's servers. The zero value means that there is none.
type Outage struct {
	Text string `json:"text,omitempty"`
	// Worked is set if the servers have answered before. Otherwise the node may have no outside network by design.
	Worked bool `json:"worked,omitempty"`
}

// failures records the lookups that the node's servers have failed since their last answer. Forwarder.mu guards it.
type failures struct {
	// answered is the last query that got an answer. As a test, it tells broken servers from a broken domain.
	answered            *dns.Msg
	first, last, tested time.Time
	text                string
}

// isAnswer excludes NXDOMAIN, because a broken server may return it for every name.
func isAnswer(m *dns.Msg) bool { return m != nil && m.Rcode == dns.RcodeSuccess }

// record ignores names without dots, which usually are those of missing services.
func (s *failures) record(query, response *dns.Msg, now time.Time) {
	switch {
	case dns.CountLabel(query.Question[0].Name) == 1:
	case isAnswer(response):
		*s = failures{answered: query, tested: s.tested}
	case s.first.IsZero(), s.answered == nil && s.text == "" && now.Sub(s.last) > maxGap:
		s.first, s.last = now, now
	default:
		s.last = now
	}
}

// Outage returns the current outage. Call it regularly: after a failed lookup, it sends test queries in the background
// until one is answered.
func (f *Forwarder) Outage(ctx context.Context) Outage {
	f.mu.Lock()
	defer f.mu.Unlock()
	s, now := &f.failures, time.Now()
	if s.answered == nil && now.Sub(s.last) > maxIdle {
		*s = failures{}
	}
	if !s.first.IsZero() && now.Sub(s.tested) >= testInterval {
		s.tested = now
		answered, root := s.answered, upstreamQuery(new(dns.Msg).SetQuestion(".", dns.TypeNS))
		f.wg.Go(func() { f.test(ctx, cmp.Or(answered, root), root) })
	}
	return Outage{Text: s.text, Worked: s.text != "" && s.answered != nil}
}

func (f *Forwarder) test(ctx context.Context, query, root *dns.Msg) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	servers, _ := f.serversOf(Source{})
	m := f.query(ctx, query, servers)
	if m != nil && m.Rcode == dns.RcodeNameError && query != root { // the name may have been deleted
		query, m = root, f.query(ctx, root, servers)
	}
	evidence := fmt.Sprintf("the name servers %v do not respond", f.Silent())
	if m != nil {
		evidence = fmt.Sprintf("the name servers %v return %s", f.node.servers(time.Now()), dns.RcodeToString[m.Rcode])
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &f.failures
	end := s.last
	if s.answered != nil {
		end = time.Now()
	}
	if isAnswer(m) {
		*s = failures{answered: query, tested: s.tested}
	} else if !s.first.IsZero() && end.Sub(s.first) >= minOutage {
		s.text = cmp.Or(s.text, "containers cannot resolve external names: "+evidence)
	}
}
