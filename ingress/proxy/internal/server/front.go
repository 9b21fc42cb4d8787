package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"

	"github.com/muster/muster/internal/quota"
)

// httpsPort is the port at which a front proxy is assumed to terminate TLS.
const httpsPort = 443

// prefixes is a set of addresses.
type prefixes []netip.Prefix

func parsePrefixes(list []string) (set prefixes) {
	for _, s := range list {
		prefix, _ := netip.ParsePrefix(s) // an invalid prefix contains no address
		set = append(set, prefix)
	}
	return set
}

func (set prefixes) contain(a netip.Addr) bool {
	return slices.ContainsFunc(set, func(p netip.Prefix) bool { return p.Contains(a) })
}

// parseAddr parses an address that may have a port. The result is invalid for any other text.
func parseAddr(s string) netip.Addr {
	withPort, err := netip.ParseAddrPort(s)
	a := withPort.Addr()
	if err != nil {
		a, _ = netip.ParseAddr(s)
	}
	return a.Unmap().WithZone("")
}

// listener limits the open connections, and accepts the PROXY protocol from trusted proxies. A trusted proxy carries the
// connections of many clients, so only the total limit applies to it, and to another node's proxy.
func (h *handler) listener(l net.Listener) net.Listener {
	trusts := func(conn net.Conn) bool { return h.table.Load().trusted.contain(parseAddr(conn.RemoteAddr().String())) }
	isShared := func(conn net.Conn) bool {
		return trusts(conn) || h.table.Load().relay.connects(conn.LocalAddr().String(), conn.RemoteAddr().String())
	}
	return frontListener{quota.ListenerExcept(l, maxConnections, maxConnectionsEach, isShared), trusts}
}

type frontListener struct {
	net.Listener
	trusts func(net.Conn) bool
}

// Accept implements net.Listener.
func (l frontListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil || !l.trusts(conn) {
		return conn, err
	}
	return frontConn{proxyproto.NewConn(conn, proxyproto.WithPolicy(proxyproto.USE), proxyproto.SetReadHeaderTimeout(headerTimeout))}, nil
}

// frontConn is a connection from a trusted proxy. If it starts with a PROXY header, its addresses are the header's.
type frontConn struct{ *proxyproto.Conn }

// CloseWrite closes the sending side. net/http calls it so that an unread request does not reset the response.
func (c frontConn) CloseWrite() error {
	if half, ok := c.Raw().(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// terminatedTLS reports whether the PROXY header shows that the client connected with TLS.
func (c frontConn) terminatedTLS() bool {
	header := c.ProxyHeader()
	if header == nil {
		return false
	}
	_, port, _ := header.Ports()
	tlvs, _ := header.TLVs() // malformed extensions prove nothing
	ssl, _ := tlvparse.FindSSL(tlvs)
	return port == httpsPort || ssl.ClientSSL()
}

// frontKey is the context key of a connection's frontConn.
type frontKey struct{}

// withFront is the ConnContext of the servers.
func withFront(ctx context.Context, conn net.Conn) context.Context {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if recorded, ok := conn.(*helloConn); ok {
		conn = recorded.Conn
	}
	if front, ok := conn.(frontConn); ok {
		return context.WithValue(ctx, frontKey{}, front)
	}
	return ctx
}

// origin returns the address of a request's client, and whether that client used TLS.
func (t *table) origin(r *http.Request) (client netip.Addr, secure bool) {
	client, secure = parseAddr(r.RemoteAddr), r.TLS != nil
	if front, ok := r.Context().Value(frontKey{}).(frontConn); ok && !secure {
		secure = front.terminatedTLS()
	}
	if !t.trusted.contain(client) {
		return client, secure
	}
	// Each proxy appends to these headers, and the client may have sent their beginning. So read them from the end.
	for _, hop := range slices.Backward(listValues(r.Header, "X-Forwarded-For")) {
		// If a trusted proxy reports "unknown", the client is an invalid address, which no allow list contains.
		if client = parseAddr(hop); !t.trusted.contain(client) {
			break
		}
	}
	if schemes := listValues(r.Header, "X-Forwarded-Proto"); len(schemes) > 0 {
		last := strings.ToLower(schemes[len(schemes)-1])
		secure = last == "https" || last == "wss"
	}
	return client, secure
}

// listValues returns the comma-separated values in all lines of a header.
func listValues(h http.Header, name string) (values []string) {
	for _, line := range h[name] {
		for value := range strings.SplitSeq(line, ",") {
			if value = strings.TrimSpace(value); value != "" {
				values = append(values, value)
			}
		}
	}
	return values
}

func (x *exchange) scheme() string {
	if x.secure {
		return "https"
	}
	return "http"
}
