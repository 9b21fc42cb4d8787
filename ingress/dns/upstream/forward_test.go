package upstream

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// TestForwardedQueryAndResponse checks the query sent upstream and the response returned to the client.
func TestForwardedQueryAndResponse(t *testing.T) {
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: always(dns.RcodeSuccess, "example.com. 60 A 192.0.2.9")}}
	bubble(t, s, Config{}, func(fw *Forwarder) {
		q := query("Example.COM.", dns.TypeA)
		q.SetEdns0(4096, true)
		m, _ := send(t, fw, twoServerClient, q)
		if len(m.Answer) != 1 || m.Answer[0].Header().Name != "Example.COM." || !m.RecursionAvailable {
			t.Errorf("answer %v", m)
		}
		if m.IsEdns0() != nil {
			t.Error("the server's EDNS0 options were passed to the client")
		}
		if got := s.lastQuery().Question[0].Name; got != "example.com." {
			t.Errorf("the upstream query is for %s", got)
		}
		if opt := s.lastQuery().IsEdns0(); opt == nil || opt.UDPSize() != udpSize || !opt.Do() {
			t.Errorf("the upstream query has EDNS0 options %v", opt)
		}
		if s.lastQuery().Id == q.Id {
			t.Error("the upstream query reuses the client's id")
		}
		if got, want := s.takeQueried(), []string{"ns " + first + " udp"}; !slices.Equal(got, want) {
			t.Errorf("asked %q, want %q", got, want)
		}
	})
}

// TestFailOver checks which servers are queried, in which order, and how long that takes.
func TestFailOver(t *testing.T) {
	good := always(dns.RcodeSuccess, "example.com. 0 A 192.0.2.9")
	for name, tt := range map[string]struct {
		first, second func(string, *dns.Msg) []*dns.Msg
		rcode         int
		took          time.Duration
		then          time.Duration // duration of the next query
	}{
		"first responds":         {good, silent, dns.RcodeSuccess, 0, 0},
		"first times out":        {silent, good, dns.RcodeSuccess, serverTimeout, 0},
		"first is not listening": {nil, good, dns.RcodeSuccess, minAttemptDuration, 0},
		"first returns SERVFAIL": {always(dns.RcodeServerFailure), good, dns.RcodeSuccess, 0, 0},
		"first returns REFUSED":  {always(dns.RcodeRefused), good, dns.RcodeSuccess, 0, 0},
		"first returns NXDOMAIN": {always(dns.RcodeNameError), good, dns.RcodeNameError, 0, 0},
		"both return REFUSED":    {always(dns.RcodeRefused), always(dns.RcodeRefused), dns.RcodeRefused, 0, 0},
		"both time out":          {silent, silent, dns.RcodeServerFailure, 2*serverTimeout + 4*silentServerTimeout, 6 * silentServerTimeout},
		"neither is listening":   {nil, nil, dns.RcodeServerFailure, 6 * minAttemptDuration, 6 * minAttemptDuration},
	} {
		t.Run(name, func(t *testing.T) {
			s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: tt.first, second: tt.second}}
			bubble(t, s, Config{}, func(fw *Forwarder) {
				m, took := send(t, fw, twoServerClient, query("example.com.", dns.TypeA))
				if m.Rcode != tt.rcode || took != tt.took {
					t.Errorf("answered %s after %s, want %s after %s", dns.RcodeToString[m.Rcode], took, dns.RcodeToString[tt.rcode], tt.took)
				}
				if _, took := send(t, fw, twoServerClient, query("example.com.", dns.TypeA)); took != tt.then {
					t.Errorf("the next query took %s, want %s", took, tt.then)
				}
			})
		})
	}
}

// TestBackOff checks that an unresponsive server returns to the front of the list after a growing backoff, and is then
// queried with a shorter timeout. A server that responds again is treated normally.
func TestBackOff(t *testing.T) {
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{
		first:  silent,
		second: always(dns.RcodeSuccess, "example.com. 0 A 192.0.2.9"),
	}}
	bubble(t, s, Config{}, func(fw *Forwarder) {
		took := func() time.Duration {
			_, d := send(t, fw, twoServerClient, query("example.com.", dns.TypeA))
			return d
		}
		var slow []time.Duration
		start := time.Now()
		for time.Since(start) < time.Minute {
			if d := took(); d > 0 {
				slow = append(slow, d)
			}
			time.Sleep(100 * time.Millisecond)
		}
		// Six queries are slow: the first, and one after each backoff of 1, 2, 4, 8 and 16 seconds.
		if len(slow) != 6 || slow[0] != serverTimeout || slow[5] != silentServerTimeout {
			t.Errorf("an unresponsive server caused delays of %v within a minute", slow)
		}
		s.now(first, always(dns.RcodeSuccess, "example.com. 0 A 192.0.2.8"))
		time.Sleep(maxBackoff)
		s.takeQueried()
		took()
		took()
		if got, want := s.takeQueried(), []string{"ns " + first + " udp", "ns " + first + " udp"}; !slices.Equal(got, want) {
			t.Errorf("asked %q, want %q", got, want)
		}
	})
}

// TestTruncated checks that a truncated response is retried over TCP.
func TestTruncated(t *testing.T) {
	long := func(network string, q *dns.Msg) []*dns.Msg {
		m := answer(q, dns.RcodeSuccess)
		m.Truncated = network == "udp"
		for i := range 100 {
			if network == "tcp" || i < 3 {
				m.Answer = append(m.Answer, answer(q, 0, fmt.Sprintf("example.com. 0 A 192.0.2.%d", i)).Answer...)
			}
		}
		return []*dns.Msg{m}
	}
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: long}}
	bubble(t, s, Config{}, func(fw *Forwarder) {
		if m, _ := send(t, fw, twoServerClient, query("example.com.", dns.TypeA)); len(m.Answer) != 100 || m.Truncated {
			t.Errorf("%d records, truncated: %t", len(m.Answer), m.Truncated)
		}
		s.now(first, func(network string, q *dns.Msg) []*dns.Msg {
			if network == "tcp" {
				return nil
			}
			return long(network, q)
		})
		if m, _ := send(t, fw, twoServerClient, query("example.com.", dns.TypeA)); len(m.Answer) != 3 || !m.Truncated {
			t.Errorf("without TCP: %d records, truncated: %t", len(m.Answer), m.Truncated)
		}
	})
}

// TestWithoutEDNS checks that the query is retried without EDNS0 if the server does not support it.
func TestWithoutEDNS(t *testing.T) {
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: func(_ string, q *dns.Msg) []*dns.Msg {
		if q.IsEdns0() != nil {
			m := answer(q, dns.RcodeFormatError)
			m.Question, m.Extra = nil, nil
			return []*dns.Msg{m}
		}
		return []*dns.Msg{answer(q, dns.RcodeSuccess, "example.com. 0 A 192.0.2.9")}
	}}}
	bubble(t, s, Config{}, func(fw *Forwarder) {
		if m, took := send(t, fw, twoServerClient, query("example.com.", dns.TypeA)); len(m.Answer) != 1 || took != 0 {
			t.Errorf("answer after %s: %v", took, m)
		}
	})
}

// TestSpoofedResponsesAreIgnored checks that mismatched responses are ignored. After several of them, the query is
// resent over TCP, where a response cannot be spoofed by guessing.
func TestSpoofedResponsesAreIgnored(t *testing.T) {
	forge := map[string]func(m *dns.Msg){
		"id":       func(m *dns.Msg) { m.Id++ },
		"name":     func(m *dns.Msg) { m.Question[0].Name = "example.org." },
		"type":     func(m *dns.Msg) { m.Question[0].Qtype = dns.TypeMX },
		"class":    func(m *dns.Msg) { m.Question[0].Qclass = dns.ClassCHAOS },
		"question": func(m *dns.Msg) { m.Question = nil },
		"query":    func(m *dns.Msg) { m.Response = false },
	}
	for name, spoil := range forge {
		for _, n := range []int{1, 100} {
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: func(network string, q *dns.Msg) (all []*dns.Msg) {
					for range n {
						if network == "udp" {
							m := answer(q, dns.RcodeSuccess, "example.com. 60 A 198.51.100.66")
							m.Question = slices.Clone(m.Question)
							spoil(m)
							all = append(all, m)
						}
					}
					return append(all, answer(q, dns.RcodeSuccess, "example.com. 60 A 192.0.2.9"))
				}}}
				bubble(t, s, Config{}, func(fw *Forwarder) {
					m, _ := send(t, fw, twoServerClient, query("example.com.", dns.TypeA))
					if len(m.Answer) != 1 || !strings.HasSuffix(m.Answer[0].String(), "192.0.2.9") {
						t.Errorf("the answer is %v", m.Answer)
					}
					if tcp := slices.Contains(s.takeQueried(), "ns "+first+" tcp"); tcp != (n > maxMismatches) {
						t.Errorf("asked over TCP: %t", tcp)
					}
				})
			})
		}
	}
}

// TestResolverDoesNotQueryItself checks that there is no loop if a task lists this resolver as its upstream server.
func TestResolverDoesNotQueryItself(t *testing.T) {
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: always(dns.RcodeSuccess, "example.com. 60 A 192.0.2.9")}}
	bubble(t, s, Config{}, func(fw *Forwarder) {
		loop := twoServerClient
		loop.Servers = []netip.AddrPort{netip.MustParseAddrPort("127.0.0.11:53"), netip.MustParseAddrPort("[::ffff:127.0.0.11]:53")}
		if m, _ := send(t, fw, loop, query("example.com.", dns.TypeA)); m.Rcode != dns.RcodeRefused {
			t.Errorf("answered %s", dns.RcodeToString[m.Rcode])
		}
		loop.Servers = append(loop.Servers, twoServerClient.Servers...)
		if m, _ := send(t, fw, loop, query("example.com.", dns.TypeA)); m.Rcode != dns.RcodeSuccess {
			t.Errorf("answered %s", dns.RcodeToString[m.Rcode])
		}
		if got, want := s.takeQueried(), []string{"ns " + first + " udp"}; !slices.Equal(got, want) {
			t.Errorf("asked %q, want %q", got, want)
		}
	})
}

// TestForwardingLoop uses an upstream server that forwards the query back. The forwarded copy must wait for the
// original query instead of causing a query storm.
func TestForwardingLoop(t *testing.T) {
	var fw *Forwarder
	s := &servers{handlers: make(map[string]func(string, *dns.Msg) []*dns.Msg)}
	s.handlers[first] = func(_ string, q *dns.Msg) []*dns.Msg {
		got := make(chan *dns.Msg, 1)
		fw.Answer(Source{Client: "the server", Netns: twoServerClient.Netns, Servers: twoServerClient.Servers[:1]}, q, func(m *dns.Msg) { got <- m })
		return []*dns.Msg{<-got}
	}
	bubble(t, s, Config{}, func(f *Forwarder) {
		fw = f
		one := twoServerClient
		one.Servers = one.Servers[:1]
		if m, took := send(t, fw, one, query("example.com.", dns.TypeA)); m.Rcode != dns.RcodeServerFailure || took > queryTimeout {
			t.Errorf("answered %s after %s", dns.RcodeToString[m.Rcode], took)
		}
		if queried := s.takeQueried(); len(queried) > rounds {
			t.Errorf("asked %d times", len(queried))
		}
	})
}

// TestLimits checks that a client over its query limit is rejected without affecting others, and
// that the global in-flight limit is enforced.
func TestLimits(t *testing.T) {
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: silent}}
	bubble(t, s, Config{MaxOfClient: 5, MaxQueries: 12}, func(fw *Forwarder) {
		refused := make(map[string]int)
		start := time.Now()
		for _, client := range []string{"a", "b", "c"} {
			for i := range 7 {
				from := twoServerClient
				from.Client = client
				fw.Answer(from, query(fmt.Sprintf("n%d.example.com.", i), dns.TypeA), func(m *dns.Msg) {
					if time.Since(start) == 0 && m.Rcode == dns.RcodeServerFailure {
						refused[client]++
					}
				})
			}
		}
		if got, want := fmt.Sprint(refused), "map[a:2 b:2 c:5]"; got != want {
			t.Errorf("refused %s, want %s", got, want)
		}
		synctest.Wait()
		if queried := s.takeQueried(); len(queried) != 5 {
			t.Errorf("%d upstream queries, want 5", len(queried))
		}
		time.Sleep(2 * queryTimeout)
		s.now(first, always(dns.RcodeSuccess, "example.com. 60 A 192.0.2.9"))
		if m, _ := send(t, fw, twoServerClient, query("example.com.", dns.TypeA)); m.Rcode != dns.RcodeSuccess {
			t.Errorf("afterwards: %s", dns.RcodeToString[m.Rcode])
		}
	})
}
