package nodes_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
)

// A server sees each site's public address, and a response of many packets gets back.
func TestSitesReachTheSwitch(t *testing.T) {
	t.Parallel()
	r := nodes.Build(t, nodes.Config{Nodes: 4, Public: true, Sites: map[int]nodes.Site{
		1: {NAT: nodes.OneToOne, Private: "10.0.0.5/24"},
		2: {NAT: nodes.Masquerade, Private: "10.0.0.5/24"},
		3: {MTU: 1280},
		4: {IPv6Only: true, MTU: 1280},
	}})
	server := r.Clients[0]
	l, err := server.Listen(t.Context(), ":80")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		_ = http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { fmt.Fprintf(w, "%9000s", req.RemoteAddr) }))
	}()
	nodes.RenumberRouter(r.Nodes[1])
	for i, n := range r.Nodes {
		from, to := n.Addr, server.Addr
		if i == 3 {
			from, to = n.Addr6, server.Addr6
		}
		body, err := n.Get("http://" + netip.AddrPortFrom(to, 80).String())
		if seen, _ := netip.ParseAddrPort(strings.TrimSpace(body)); seen.Addr() != from {
			t.Errorf("%s connects from %s (%v), want %s", n.Name, seen, err, from)
		}
		if route, _ := server.Output(t.Context(), "ip", "route", "get", from.String()); strings.Contains(route, "mtu 1280") != (i >= 2) {
			t.Errorf("the route to %s is %s", n.Name, route)
		}
	}
}
