package address

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/ingress/gossip"
	"github.com/muster/muster/integration/needs"
)

// TestHostWithoutIPv6 covers a node that listens on all addresses. That listen address is either the default, or was
// saved while the host had IPv6. The control port and gossip must listen on the addresses that the host has.
func TestHostWithoutIPv6(t *testing.T) {
	if !needs.WithoutIPv6(t) {
		return
	}
	h := Host{Interfaces: map[string][]netip.Addr{"eth0": {netip.MustParseAddr("127.0.0.1")}}}
	s, err := h.Resolve("127.0.0.1:1", "", "")
	if err != nil {
		t.Fatal(err)
	}
	s.Listen = netip.AddrPortFrom(s.Listen.Addr(), 0) // any free port
	l, err := net.Listen("tcp", s.Listen.String())
	if err != nil {
		t.Fatal(err)
	}
	free := l.Addr().(*net.TCPAddr).Port
	l.Close()

	g, err := gossip.New(gossip.Config{
		ID: "n", Label: "cluster", Keys: [][]byte{make([]byte, 32)}, BindAddr: s.ListenHost(), BindPort: free, Advertise: "127.0.0.1",
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // Run listens, then exits
	if err := g.Run(ctx); err != nil {
		t.Error(err)
	}

	s.Listen = netip.MustParseAddrPort("[fd00::1]:2377")
	_, err = net.Listen("tcp", s.Listen.String())
	if err == nil || !strings.Contains(s.ExplainListen(err).Error(), "[fd00::1]:2377: this host has no IPv6") {
		t.Errorf("IPv6 address: %v", err)
	}
}
