package server

import (
	"cmp"
	"crypto/tls"
	"iter"
	"strings"
	"sync"

	"golang.org/x/net/http/httpguts"

	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/internal/route/locality"
	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// table is the proxy's configuration. It is immutable, so requests read it without a lock.
type table struct {
	id       string
	hosts    sharded.Map[*host]
	excluded map[string]bool // task IDs
	trusted  prefixes
	relay    *relay // nil if the node has no index
	// replaced is closed when a newer table is in use.
	replaced chan struct{}
}

// host is a host name with its routes, in order of precedence.
type host struct {
	routes     []*route
	challenges map[string]string
	passwords  map[string]*passwords // by secret name
	// certificate is nil if the host has none. It parses the PEM on first use, because a cluster can have thousands of
	// hosts, and most of them get no requests on a given node.
	certificate func() (*tls.Certificate, error)
}

func newTable() *table { return &table{replaced: make(chan struct{})} }

// with returns the table that results from an update, and the backends that the update removed. A route that remains
// keeps its counters and its connections.
func (t *table) with(u *Update, changed []*dispatchpb.MeshHost) (next *table, retired []*backend) {
	next = newTable()
	next.id, next.excluded = u.ID, make(map[string]bool, len(u.Excluded))
	next.trusted, next.relay = parsePrefixes(u.Trusted), newRelay(u.Index, t.relay)
	for _, id := range u.Excluded {
		next.excluded[id] = true
	}
	if u.Base != "" {
		next.hosts = t.hosts
	}
	put := make(map[string]*host, len(changed))
	for _, h := range changed {
		put[h.GetName()] = newHost(h, t.hosts.Get(h.GetName()), u.Self)
	}
	next.hosts = next.hosts.With(put, u.Gone...)
	for _, name := range next.hosts.Since(t.hosts) {
		kept := make(map[*backend]bool)
		for b := range next.hosts.Get(name).backends() {
			kept[b] = true
		}
		for b := range t.hosts.Get(name).backends() {
			if !kept[b] {
				retired = append(retired, b)
			}
		}
	}
	return next, retired
}

// newHost converts a host from the managers. previous is its earlier version, or nil.
func newHost(m *dispatchpb.MeshHost, previous *host, self locality.Node) *host {
	h := &host{challenges: m.GetChallenges()}
	if pem := m.GetCertificate(); len(pem) > 0 {
		h.certificate = sync.OnceValues(func() (*tls.Certificate, error) {
			c, err := tls.X509KeyPair(pem, pem)
			return &c, err
		})
	}
	earlier := make(map[routeKey]*route)
	previous = cmp.Or(previous, new(host))
	for _, r := range previous.routes {
		earlier[r.routeKey] = r
	}
	for _, r := range m.GetRoutes() {
		if r.GetBarrier() {
			continue
		}
		next := newRoute(r, earlier[keyOf(r)], self)
		if name := r.GetRoute().GetBasicAuth(); name != "" {
			if h.passwords == nil {
				h.passwords = make(map[string]*passwords)
			}
			next.passwords = newPasswords(m.GetPasswords()[name], cmp.Or(h.passwords[name], previous.passwords[name]))
			h.passwords[name] = next.passwords
		}
		if r.GetServiceId() == dashroute.Owner {
			for _, b := range next.backends {
				b.dashboard.Store(&dashboardHost{m.GetName(), h.certificate})
			}
		}
		h.routes = append(h.routes, next)
	}
	return h
}

// backends yields the backends of all routes and of their authentication servers. h may be nil.
func (h *host) backends() iter.Seq[*backend] {
	return func(yield func(*backend) bool) {
		if h == nil {
			return
		}
		for _, r := range h.routes {
			for ; r != nil; r = r.authServer {
				for _, b := range r.backends {
					if !yield(b) {
						return
					}
				}
			}
		}
	}
}

// matching yields the hosts that match a name, the most specific first: the name itself, its wildcard, and "*".
func (t *table) matching(name string) iter.Seq[*host] {
	return func(yield func(*host) bool) {
		if h := t.hosts.Get(name); h != nil && !yield(h) {
			return
		}
		if dot := strings.IndexByte(name, '.'); dot > 0 {
			if h := t.hosts.Get("*" + name[dot:]); h != nil && !yield(h) {
				return
			}
		}
		if h := t.hosts.Get("*"); h != nil {
			yield(h)
		}
	}
}

// route returns the route for a host name and a path, or nil.
func (t *table) route(name, path string) *route {
	for h := range t.matching(name) {
		for _, r := range h.routes {
			if r.matches(path) {
				return r
			}
		}
	}
	return nil
}

// hostName returns the canonical host name of a Host header or a TLS server name. An IPv6 address keeps its
// brackets.
func hostName(authority string) string {
	if colon := strings.LastIndexByte(authority, ':'); colon > strings.LastIndexByte(authority, ']') {
		authority = authority[:colon]
	}
	return strings.ToLower(strings.TrimSuffix(authority, "."))
}

// isAuthority reports whether s is a host with an optional numeric port. net/http does not check that for HTTP/2. An
// authentication server would read "shop.test:443/public?" as a request for another path.
func isAuthority(s string) bool {
	colon := strings.LastIndexByte(s, ':')
	hasPort := colon > strings.LastIndexByte(s, ']')
	return httpguts.ValidHostHeader(s) && (!hasPort || strings.Trim(s[colon+1:], "0123456789") == "")
}
