package upstream

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/internal/wait"
)

const (
	// queryTimeout is the total timeout for a query. It is less than the five seconds after which a
	// client retries.
	queryTimeout = 4500 * time.Millisecond
	// serverTimeout is the timeout for one server. silentServerTimeout is the timeout for a server that did not respond
	// last time, unless it is the only server.
	serverTimeout       = 1500 * time.Millisecond
	silentServerTimeout = 300 * time.Millisecond
	// udpSize is the largest response size that avoids fragmentation.
	udpSize = 1232
	// maxMismatches is the number of mismatched responses after which the query is retried over TCP. That many
	// mismatches suggest a spoofing attempt.
	maxMismatches = 16
	// rounds is the number of attempts per server while no server responds. minAttemptDuration is the minimum duration
	// of a failed attempt. Without this minimum, all attempts would be used up immediately if a server refuses queries,
	// for example during its restart.
	rounds             = 3
	minAttemptDuration = 200 * time.Millisecond
)

// server is an upstream server and the network namespace that it is queried from.
type server struct {
	netns string
	addr  netip.AddrPort
}

// isStub reports whether s is the stub listener of the node's systemd-resolved.
func isStub(s server) bool {
	return s.netns == "" && s.addr.Addr() == netip.AddrFrom4([4]byte{127, 0, 0, 53})
}

// query queries the servers in turn until one gives a definitive answer or ctx is done. Without a
// definitive answer it returns the last error response, or nil if no server responded.
func (f *Forwarder) query(ctx context.Context, query *dns.Msg, servers []server) (errResponse *dns.Msg) {
	for range rounds {
		responded := false
		for _, try := range f.health.order(servers, time.Now()) {
			if ctx.Err() != nil {
				break
			}
			m, err := f.try(ctx, query, try)
			f.health.record(try.server, err == nil, time.Now())
			if err != nil {
				f.cfg.Log.Debug("an upstream server is not responding", "server", try.addr, "err", err)
				continue
			}
			if m.Rcode == dns.RcodeSuccess || m.Rcode == dns.RcodeNameError {
				return m
			}
			if isStub(try.server) && dns.CountLabel(query.Question[0].Name) == 1 {
				// systemd-resolved's stub has no upstream server for a name without dots, and reports that as a
				// failure. Return NXDOMAIN instead, so that the client does not treat a missing service as a temporary
				// error.
				m.Rcode = dns.RcodeNameError
			}
			errResponse, responded = m, true
		}
		if responded {
			break // a server responded with an error, so a retry would not help
		}
	}
	return errResponse
}

// try queries one server, and retries without EDNS0 if the server does not support it.
func (f *Forwarder) try(ctx context.Context, query *dns.Msg, t attempt) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	start := time.Now()
	m, err := f.exchange(ctx, query, t.server)
	if err == nil && (m.Rcode == dns.RcodeFormatError || m.Rcode == dns.RcodeNotImplemented) {
		plain := query.Copy()
		plain.Extra = nil
		m, err = f.exchange(ctx, plain, t.server)
	}
	if err != nil {
		wait.Sleep(ctx, minAttemptDuration-time.Since(start))
		return nil, err
	}
	m.Extra = withoutOPT(m.Extra)
	return m, nil
}

// exchange queries over UDP, and over TCP if the response does not fit.
func (f *Forwarder) exchange(ctx context.Context, query *dns.Msg, s server) (*dns.Msg, error) {
	query = query.Copy()
	var id [2]byte
	_, _ = rand.Read(id[:]) // never fails
	query.Id = binary.BigEndian.Uint16(id[:])
	raw, err := query.Pack()
	if err != nil {
		return nil, fmt.Errorf("pack the query: %w", err)
	}
	m, err := f.roundTrip(ctx, "udp", query, raw, s)
	if err == nil && !m.Truncated || err != nil && !errors.Is(err, errForged) {
		return m, err
	}
	full, tcpErr := f.roundTrip(ctx, "tcp", query, raw, s)
	if tcpErr != nil && m != nil {
		return m, nil // a truncated response is better than none
	}
	return full, tcpErr
}

var errForged = errors.New("too many responses that do not match the query")

// roundTrip sends a query from a new socket with a random port, and reads until the matching
// response arrives.
func (f *Forwarder) roundTrip(ctx context.Context, network string, query *dns.Msg, raw []byte, s server) (*dns.Msg, error) {
	conn, err := f.cfg.Dial(ctx, s.netns, network, s.addr.String())
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if end, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(end)
	}
	if network == "tcp" {
		raw = append(binary.BigEndian.AppendUint16(nil, uint16(len(raw))), raw...)
	}
	if _, err := conn.Write(raw); err != nil {
		return nil, err
	}
	for range maxMismatches {
		packet, err := receive(conn, network)
		if err != nil {
			return nil, err
		}
		m := new(dns.Msg)
		if m.Unpack(packet) == nil && isResponseTo(m, query) {
			return m, nil
		}
	}
	return nil, errForged
}

// receive reads one message.
func receive(conn net.Conn, network string) ([]byte, error) {
	if network != "tcp" {
		buf := make([]byte, 4096) // some servers exceed the advertised size
		n, err := conn.Read(buf)
		return buf[:n], err
	}
	var size [2]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	buf := make([]byte, binary.BigEndian.Uint16(size[:]))
	_, err := io.ReadFull(conn, buf)
	return buf, err
}

// isResponseTo reports whether a message matches a query. An error response may omit the question.
func isResponseTo(m, query *dns.Msg) bool {
	if m.Id != query.Id || !m.Response || m.Opcode != dns.OpcodeQuery {
		return false
	}
	if len(m.Question) == 0 {
		return m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError
	}
	got, want := m.Question[0], query.Question[0]
	return len(m.Question) == 1 && strings.EqualFold(got.Name, want.Name) && got.Qtype == want.Qtype && got.Qclass == want.Qclass
}

func withoutOPT(extra []dns.RR) (rest []dns.RR) {
	for _, rr := range extra {
		if rr.Header().Rrtype != dns.TypeOPT {
			rest = append(rest, rr)
		}
	}
	return rest
}
