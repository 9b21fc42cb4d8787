package upstream

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// servers holds fake upstream servers, as a response function per address. A function that returns nothing simulates an
// unresponsive server. An address without a function refuses connections.
type servers struct {
	mu       sync.Mutex
	handlers map[string]func(network string, q *dns.Msg) []*dns.Msg
	queried  []string // "NETNS ADDRESS NETWORK", in order
	query    *dns.Msg // the last query
}

func (s *servers) dial(_ context.Context, netns, network, addr string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queried = append(s.queried, netns+" "+addr+" "+network)
	handler := s.handlers[addr]
	if handler == nil {
		return nil, errors.New("connection refused")
	}
	ours, theirs := net.Pipe()
	go s.serve(theirs, network, handler)
	return ours, nil
}

func (s *servers) serve(conn net.Conn, network string, handler func(string, *dns.Msg) []*dns.Msg) {
	defer conn.Close()
	packet, err := receive(conn, network)
	q := new(dns.Msg)
	if err != nil || q.Unpack(packet) != nil {
		return
	}
	s.mu.Lock()
	s.query = q
	s.mu.Unlock()
	for _, m := range handler(network, q.Copy()) {
		raw, err := m.Pack()
		if err != nil {
			return
		}
		if network == "tcp" {
			raw = append(binary.BigEndian.AppendUint16(nil, uint16(len(raw))), raw...)
		}
		if _, err := conn.Write(raw); err != nil {
			return
		}
	}
	_, _ = conn.Read(make([]byte, 1)) // until the other end is closed
}

// now replaces a server's response function.
func (s *servers) now(addr string, handler func(string, *dns.Msg) []*dns.Msg) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handlers[addr] = handler
}

// lastQuery is the last query.
func (s *servers) lastQuery() *dns.Msg {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.query
}

// takeQueried returns the servers queried since the last call.
func (s *servers) takeQueried() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.queried = nil }()
	return slices.Clone(s.queried)
}

// answer returns a response with records given in zone file format.
func answer(q *dns.Msg, rcode int, records ...string) *dns.Msg {
	m := new(dns.Msg)
	m.SetRcode(q, rcode)
	for _, r := range records {
		rr, err := dns.NewRR(r)
		if err != nil {
			panic(err)
		}
		if rr.Header().Rrtype == dns.TypeSOA {
			m.Ns = append(m.Ns, rr)
			continue
		}
		m.Answer = append(m.Answer, rr)
	}
	return m
}

// always returns a response function that gives the same answer to every query.
func always(rcode int, records ...string) func(string, *dns.Msg) []*dns.Msg {
	return func(_ string, q *dns.Msg) []*dns.Msg { return []*dns.Msg{answer(q, rcode, records...)} }
}

func silent(string, *dns.Msg) []*dns.Msg { return nil }

const (
	first  = "192.0.2.1:53"
	second = "192.0.2.2:53"
)

// twoServerClient is a client that has two upstream servers of its own.
var twoServerClient = Source{Client: "c", Netns: "ns", Servers: []netip.AddrPort{netip.MustParseAddrPort(first), netip.MustParseAddrPort(second)}}

// bubble runs f on a fake clock with a forwarder that queries s.
func bubble(t *testing.T, s *servers, cfg Config, f func(fw *Forwarder)) {
	t.Helper()
	synctest.Test(t, func(*testing.T) {
		cfg.Dial = s.dial
		fw := New(cfg)
		f(fw)
		fw.Wait()
	})
}

func query(name string, qtype uint16) *dns.Msg {
	m := new(dns.Msg)
	m.SetQuestion(name, qtype)
	return m
}

// send sends a query and returns the response and its latency.
func send(t *testing.T, fw *Forwarder, from Source, q *dns.Msg) (*dns.Msg, time.Duration) {
	t.Helper()
	start := time.Now()
	got := make(chan *dns.Msg, 1)
	fw.Answer(from, q, func(m *dns.Msg) { got <- m })
	m := <-got
	if m.Id != q.Id || !m.Response || len(m.Question) != 1 || m.Question[0] != q.Question[0] {
		t.Errorf("the response does not match the query: %v", m)
	}
	return m, time.Since(start)
}
