package upstream

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// Self is this resolver's address in each task's network namespace.
var Self = netip.MustParseAddr("127.0.0.11") //nolint:gochecknoglobals // never modified

// Config configures a Forwarder. A zero number selects the default.
type Config struct {
	// Dial opens a socket to a server from within a network namespace. An empty netns means the node's
	// namespace.
	Dial func(ctx context.Context, netns, network, addr string) (net.Conn, error)
	// Resolv is the file that lists the node's servers (default /etc/resolv.conf). If that file lists no servers, they
	// are read from the file named by Resolved (/run/systemd/resolve/resolv.conf if Resolv has its default).
	Resolv, Resolved string
	// MaxQueries limits concurrent queries (default 1,000), and MaxOfClient limits the concurrent queries of one client
	// (default 100). Additional queries get SERVFAIL immediately.
	MaxQueries, MaxOfClient int
	// CacheSize is the size of the response cache in bytes (default 2 MiB).
	CacheSize int
	Log       *slog.Logger
}

// Source is the client of a query.
type Source struct {
	Client string
	// Netns and Servers are the client's network namespace and its own upstream servers. Without
	// Servers, the node's servers are queried from the node's namespace.
	Netns   string
	Servers []netip.AddrPort
}

// Forwarder queries upstream servers.
type Forwarder struct {
	cfg    Config
	node   resolvConf
	health health
	wg     sync.WaitGroup

	mu       sync.Mutex
	cache    *cache
	failures failures
	flights  map[key]*flight
	total    int            // number of client queries that wait for an upstream response
	clients  map[string]int // the same number, per client
}

// flight is an upstream query in progress and the clients that wait for it.
type flight struct{ waiting []waiter }

type waiter struct {
	client string
	query  *dns.Msg
	reply  func(*dns.Msg)
}

// New returns a forwarder with an empty cache.
func New(cfg Config) *Forwarder {
	for n, otherwise := range map[*int]int{&cfg.MaxQueries: 1000, &cfg.MaxOfClient: 100, &cfg.CacheSize: 2 << 20} {
		if *n == 0 {
			*n = otherwise
		}
	}
	if cfg.Resolv == "" {
		cfg.Resolv, cfg.Resolved = hostResolv, hostResolved
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &Forwarder{
		cfg: cfg, node: resolvConf{path: cfg.Resolv, resolved: cfg.Resolved},
		health: health{of: make(map[server]state)},
		cache:  newCache(cfg.CacheSize), flights: make(map[key]*flight), clients: make(map[string]int),
	}
}

// Answer calls reply with the response to a query, which must have one question. If the response is cached or the query
// is rejected, Answer calls reply before returning. Otherwise another goroutine calls reply within five seconds. reply
// may modify the response.
//
// Identical concurrent queries share one upstream query. If a server forwards a query back to this resolver, the
// forwarded copy only waits for the original query and does not start a loop.
func (f *Forwarder) Answer(from Source, query *dns.Msg, reply func(*dns.Msg)) {
	servers, ours := f.serversOf(from)
	if len(servers) == 0 {
		reply(failure(query, dns.RcodeRefused))
		return
	}
	k := keyOf(query, servers, ours)
	f.mu.Lock()
	if m := f.cache.get(k, time.Now()); m != nil {
		f.mu.Unlock()
		reply(adaptResponse(m, query))
		return
	}
	if f.total >= f.cfg.MaxQueries || f.clients[from.Client] >= f.cfg.MaxOfClient {
		f.mu.Unlock()
		reply(failure(query, dns.RcodeServerFailure))
		return
	}
	f.total++
	f.clients[from.Client]++
	w := waiter{client: from.Client, query: query, reply: reply}
	fl := f.flights[k]
	if fl != nil {
		fl.waiting = append(fl.waiting, w)
		f.mu.Unlock()
		return
	}
	f.flights[k] = &flight{waiting: []waiter{w}}
	f.mu.Unlock()
	f.wg.Go(func() { f.runFlight(k, query, servers) })
}

// Wait returns when no query is in progress.
func (f *Forwarder) Wait() { f.wg.Wait() }

// Silent returns the node's servers that did not respond to their last query.
func (f *Forwarder) Silent() (silent []netip.AddrPort) {
	for _, addr := range f.node.servers(time.Now()) {
		if f.health.isSilent(server{addr: addr}) {
			silent = append(silent, addr)
		}
	}
	return silent
}

// serversOf returns the upstream servers for a client, excluding this resolver. It also reports whether they are the
// node's servers rather than the client's own.
func (f *Forwarder) serversOf(from Source) (servers []server, nodes bool) {
	if len(from.Servers) == 0 {
		for _, addr := range f.node.servers(time.Now()) {
			servers = append(servers, server{addr: addr})
		}
		return servers, true
	}
	for _, addr := range from.Servers {
		if addr.Addr().Unmap() != Self {
			servers = append(servers, server{netns: from.Netns, addr: addr})
		}
	}
	return servers, false
}

// runFlight runs the upstream query and replies to all waiters.
func (f *Forwarder) runFlight(k key, query *dns.Msg, servers []server) {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	query = upstreamQuery(query)
	m := f.query(ctx, query, servers)
	now := time.Now()
	f.mu.Lock()
	if k.scope == "" {
		f.failures.record(query, m, now)
	}
	if m != nil {
		f.cache.put(k, m, now)
	}
	fl := f.flights[k]
	delete(f.flights, k)
	for _, w := range fl.waiting {
		f.total--
		if f.clients[w.client]--; f.clients[w.client] == 0 {
			delete(f.clients, w.client)
		}
	}
	f.mu.Unlock()
	for _, w := range fl.waiting {
		if m == nil {
			w.reply(failure(w.query, dns.RcodeServerFailure))
			continue
		}
		w.reply(adaptResponse(m.Copy(), w.query))
	}
}

// key identifies the queries that get the same response.
type key struct {
	scope  string // "" for the node's servers
	name   string
	qtype  uint16
	class  uint16
	do, cd bool
}

func keyOf(query *dns.Msg, servers []server, nodes bool) key {
	q := query.Question[0]
	k := key{name: strings.ToLower(q.Name), qtype: q.Qtype, class: q.Qclass, cd: query.CheckingDisabled}
	if opt := query.IsEdns0(); opt != nil {
		k.do = opt.Do()
	}
	if !nodes {
		k.scope = servers[0].netns
		for _, s := range servers {
			k.scope += " " + s.addr.String()
		}
	}
	return k
}

// upstreamQuery builds a new query to send upstream in place of the client's query. Upstream servers see only the
// fields that upstreamQuery copies.
func upstreamQuery(query *dns.Msg) *dns.Msg {
	q := query.Question[0]
	m := &dns.Msg{Question: []dns.Question{{Name: strings.ToLower(q.Name), Qtype: q.Qtype, Qclass: q.Qclass}}}
	m.RecursionDesired, m.CheckingDisabled = true, query.CheckingDisabled
	opt := query.IsEdns0()
	m.SetEdns0(udpSize, opt != nil && opt.Do())
	return m
}

// adaptResponse adapts a response to a query, using the query's ID and its capitalization of the name.
func adaptResponse(m, query *dns.Msg) *dns.Msg {
	q := query.Question[0]
	m.Id, m.Question = query.Id, []dns.Question{q}
	m.Response, m.Opcode, m.Authoritative, m.RecursionAvailable = true, query.Opcode, false, true
	m.RecursionDesired, m.CheckingDisabled = query.RecursionDesired, query.CheckingDisabled
	for _, rr := range m.Answer {
		if strings.EqualFold(rr.Header().Name, q.Name) {
			rr.Header().Name = q.Name
		}
	}
	return m
}

func failure(query *dns.Msg, rcode int) *dns.Msg {
	m := new(dns.Msg)
	m.SetRcode(query, rcode)
	m.RecursionAvailable = true
	return m
}
