package flows

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
)

// flow returns a flow. The argument "called" is its original destination, and "server" is the source of its replies.
func flow(proto uint8, called, server string, tcpState uint8) *conntrack.Flow {
	return &conntrack.Flow{
		Protocol: proto, Called: netip.MustParseAddrPort(called), Server: netip.MustParseAddrPort(server), TCPState: tcpState,
	}
}

func TestStale(t *testing.T) {
	w := desiredtest.Example()
	s := newClassifier(w, map[netip.Addr]bool{addr("10.77.0.101"): true})
	tests := map[string]struct {
		proto          uint8
		called, server string
		want           bool
	}{
		"tcp to a local task":                      {6, "10.77.0.101:8111", "10.88.0.10:80", false},
		"tcp to a remote task":                     {6, "10.77.0.101:8111", "10.88.0.11:80", false},
		"tcp to a former endpoint":                 {6, "10.77.0.101:9999", "10.88.0.11:80", false},
		"tcp to a removed task":                    {6, "10.77.0.101:8111", "10.88.0.99:80", true},
		"tcp via another node":                     {6, "10.88.0.10:80", "10.88.0.10:80", false},
		"tcp via another node to a removed task":   {6, "10.88.0.99:80", "10.88.0.99:80", true},
		"tcp to the node itself":                   {6, "10.77.0.101:22", "10.77.0.101:22", false},
		"tcp translated by other software":         {6, "10.77.0.101:81", "172.17.0.2:80", false},
		"udp to an endpoint":                       {17, "10.77.0.101:53", "10.88.0.10:80", false},
		"udp to a task that is not an endpoint":    {17, "10.77.0.101:53", "10.88.0.11:80", true},
		"udp via another node":                     {17, "10.88.0.10:80", "10.88.0.10:80", false},
		"udp that predates the published port":     {17, "10.77.0.101:53", "10.77.0.101:53", true},
		"udp to the node itself":                   {17, "10.77.0.101:123", "10.77.0.101:123", false},
		"udp to the same port on an external host": {17, "8.8.8.8:53", "8.8.8.8:53", false},
		"udp via a VIP":                            {17, "10.88.9.250:7", "10.88.0.11:7", false},
		"udp via a VIP to a former endpoint":       {17, "[fd88::fa]:7", "[fd88::10]:7", true},
		"tcp via a VIP to a former endpoint":       {6, "[fd88::fa]:7", "[fd88::10]:7", false},
		"udp via a VIP without endpoints":          {17, "10.88.9.251:7", "10.88.0.11:7", true},
		"udp via a removed VIP":                    {17, "10.88.9.252:7", "10.88.0.11:7", true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := s.isStale(flow(tt.proto, tt.called, tt.server, 0)); got != tt.want {
				t.Errorf("stale is %t, want %t", got, tt.want)
			}
		})
	}
}

// TestStaleUnderNetworkPolicy checks that a flow is stale if the network policy no longer allows its client. The node's
// own flows are kept. If the policy lists no callers, it only rejects new connections, and all flows are kept.
func TestStaleUnderNetworkPolicy(t *testing.T) {
	for _, callers := range [][]desired.Caller{nil, {{From: []netip.Prefix{cidr.Host(addr("10.88.0.11"))}}}} {
		w := desiredtest.Example()
		w.Guards = []desired.Guard{{Tasks: []netip.Addr{addr("10.88.0.10")}, Callers: callers}}
		s := newClassifier(w, map[netip.Addr]bool{addr("10.77.0.101"): true})
		for client, want := range map[string]bool{"10.88.0.11": false, "10.88.0.12": callers != nil, "10.77.0.101": false} {
			f := flow(6, "10.88.0.10:80", "10.88.0.10:80", 3)
			f.Client = addr(client)
			if got := s.isStale(f); got != want {
				t.Errorf("%s, with callers %v: stale = %t, want %t", client, callers, got, want)
			}
		}
	}
}

// TestClosedFlowsAreNotStale checks that flows closed by both sides are left alone; see isClosed.
func TestClosedFlowsAreNotStale(t *testing.T) {
	s := newClassifier(desiredtest.Example(), nil)
	for state, want := range map[uint8]bool{conntrack.TCPSynSent: true, 3: true, conntrack.TCPCloseWait: true, conntrack.TCPTimeWait - 1: true, conntrack.TCPTimeWait: false, conntrack.TCPTimeWait + 1: true} {
		if got := s.isStale(flow(6, "10.77.0.101:8111", "10.88.0.99:80", state)); got != want {
			t.Errorf("in state %d: stale %v, want %v", state, got, want)
		}
	}
}

// TestStaleAfterChange checks that only flows affected by a change are stale.
func TestStaleAfterChange(t *testing.T) {
	a, b := desiredtest.Example().Ports[0].Endpoints[1], desiredtest.Example().Ports[0].Endpoints[0]
	old, w := desiredtest.Example(), desiredtest.Example()
	old.Ports[1].Endpoints = []desired.Endpoint{a, b}
	w.Nodes[0].Attachments = append(w.Nodes[0].Attachments, desiredtest.Attachments(addr("10.88.0.12"))...)
	old.Nodes[1].Attachments = desiredtest.Attachments(addr("10.88.0.13"))
	c, ok := desired.ChangeOf(old, w)
	if !ok {
		t.Fatal("got a full rebuild, want an incremental change")
	}
	local := map[netip.Addr]bool{addr("10.77.0.101"): true}
	s := newClassifier(c.New, local)
	s.before = newClassifier(c.Old, local)
	for name, tt := range map[string]struct {
		flow *conntrack.Flow
		want bool
	}{
		"udp via the port to a removed endpoint":       {flow(17, "10.77.0.101:53", "10.88.0.11:80", 0), true},
		"udp via the port to a remaining endpoint":     {flow(17, "10.77.0.101:53", "10.88.0.10:80", 0), false},
		"udp via a VIP to the port's removed endpoint": {flow(17, "10.88.9.250:53", "10.88.0.11:53", 0), false},
		"udp via another port to the removed endpoint": {flow(17, "10.77.0.101:54", "10.88.0.11:80", 0), false},
		"tcp to a removed endpoint":                    {flow(6, "10.77.0.101:8111", "10.88.0.11:80", 3), false},
		"tcp to a removed task":                        {flow(6, "10.77.0.101:8111", "10.88.0.13:80", 3), true},
		"tcp to a new task":                            {flow(6, "10.77.0.101:8111", "10.88.0.12:80", 3), false},
	} {
		if got := s.isStale(tt.flow); got != tt.want {
			t.Errorf("%s: stale is %t, want %t", name, got, tt.want)
		}
	}
}

// TestFilters checks that after a change, only the flows that the change may have affected are examined.
func TestFilters(t *testing.T) {
	udp := func(w *desired.Want, port uint16, endpoints ...desired.Endpoint) {
		w.Ports = append(w.Ports, desired.Port{Protocol: unix.IPPROTO_UDP, Published: port, Endpoints: endpoints})
	}
	b := desiredtest.Example().Ports[0].Endpoints[0]
	gone := []netip.Addr{addr("10.88.0.11"), addr("fd88::11")}
	tests := map[string]struct {
		change func(old, w *desired.Want)
		want   []conntrack.Filter
	}{
		"nothing":               {func(_, _ *desired.Want) {}, nil},
		"task removed":          {func(_, w *desired.Want) { w.Nodes[0].Attachments = nil }, []conntrack.Filter{{Servers: gone}}},
		"node down":             {func(_, w *desired.Want) { w.Nodes = w.Nodes[1:] }, []conntrack.Filter{{Servers: gone}}},
		"task added":            {func(old, _ *desired.Want) { old.Nodes[0].Attachments = nil }, nil},
		"TCP endpoints removed": {func(_, w *desired.Want) { w.Ports[0].Endpoints = nil }, nil},
		"UDP endpoint removed":  {func(old, _ *desired.Want) { udp(old, 54, b) }, []conntrack.Filter{{Protocol: unix.IPPROTO_UDP, Servers: gone}}},
		"one of two UDP endpoints removed": {func(old, w *desired.Want) {
			udp(old, 54, b, w.Ports[1].Endpoints[0])
			udp(w, 54, w.Ports[1].Endpoints[0])
		}, []conntrack.Filter{{Protocol: unix.IPPROTO_UDP, Servers: gone}}},
		"UDP endpoint and its task removed": {func(old, w *desired.Want) { udp(old, 54, b); w.Nodes[0].Attachments = nil }, []conntrack.Filter{{Servers: gone}}},
		"UDP port published":                {func(_, w *desired.Want) { udp(w, 54, b) }, []conntrack.Filter{{Protocol: unix.IPPROTO_UDP, Port: 54}}},
		"first UDP endpoint added":          {func(old, w *desired.Want) { udp(old, 54); udp(w, 54, b) }, []conntrack.Filter{{Protocol: unix.IPPROTO_UDP, Port: 54}}},
		"another UDP endpoint added": {func(_, w *desired.Want) {
			w.Ports[1].Endpoints = append([]desired.Endpoint{b}, w.Ports[1].Endpoints...)
		}, nil},
		"many UDP ports published":             {func(_, w *desired.Want) { udp(w, 54, b); udp(w, 55, b); udp(w, 56, b) }, []conntrack.Filter{{Protocol: unix.IPPROTO_UDP}}},
		"UDP port published without endpoints": {func(_, w *desired.Want) { udp(w, 54) }, nil},
		"TCP port published":                   {func(old, _ *desired.Want) { old.Ports = old.Ports[1:] }, nil},
		"service endpoint removed":             {func(_, w *desired.Want) { desiredtest.PutServices(w, desiredtest.ExampleService(addr("10.88.0.10"))) }, []conntrack.Filter{{Protocol: unix.IPPROTO_UDP, Servers: gone}}},
		"service removed": {func(old, w *desired.Want) {
			desiredtest.PutServices(old, desiredtest.ExampleService(gone...))
			w.Services = desiredtest.Services()
		}, []conntrack.Filter{{Protocol: unix.IPPROTO_UDP, Servers: gone}}},
		"service added": {func(old, _ *desired.Want) { old.Services = desiredtest.Services() }, nil},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			old, w := desiredtest.Example(), desiredtest.Example()
			tt.change(old, w)
			now := newClassifier(w, nil)
			now.before = newClassifier(old, nil)
			got := now.filters()
			for _, f := range got {
				slices.SortFunc(f.Servers, netip.Addr.Compare)
			}
			if diff := cmp.Diff(tt.want, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
				t.Errorf("filters (-want +got):\n%s", diff)
			}
		})
	}
}

// TestFlushReplacesDump checks that flows are listed only if the kernel cannot flush them.
func TestFlushReplacesDump(t *testing.T) {
	for result, dumps := range map[error]int{nil: 0, errors.ErrUnsupported: 2} {
		old, w := desiredtest.Example(), desiredtest.Example()
		old.Nodes[1].Attachments = desiredtest.Attachments(addr("10.88.0.13"))
		desiredtest.PutServices(old, desiredtest.ExampleService(addr("10.88.0.10"), addr("10.88.0.11")))
		desiredtest.PutServices(w, desiredtest.ExampleService(addr("10.88.0.10")))
		now := newClassifier(w, nil)
		now.before = newClassifier(old, nil)
		var got []string
		now.flush(func(protocol uint8, called, server netip.Addr) error {
			got = append(got, fmt.Sprint(protocol, called, server))
			return result
		})
		if want := []string{"0 invalid IP 10.88.0.13", "17 10.88.9.250 10.88.0.11"}; !slices.Equal(got, want) {
			t.Errorf("flushed %q, want %q", got, want)
		}
		if filters := now.filters(); len(filters) != dumps {
			t.Errorf("after flushes with the result %v, the filters are %v, want %d", result, filters, dumps)
		}
	}
}

// A task stops serving a VIP's untranslated ports, but still serves a translated port. The flows on that port must
// stay.
func TestFlushSparesTranslatedPorts(t *testing.T) {
	old, w, task := desiredtest.Example(), desiredtest.Example(), netip.MustParseAddrPort("10.88.0.11:5353")
	before, after := desiredtest.ExampleService(task.Addr()), desiredtest.ExampleService()
	before.Ports = []desired.VirtualPort{{Listener: desired.Listener{Protocol: unix.IPPROTO_UDP, Port: 53}, Endpoints: []desired.Endpoint{{Addr4: task}}}}
	after.Ports = before.Ports
	desiredtest.PutServices(old, before)
	desiredtest.PutServices(w, after)
	now := newClassifier(w, nil)
	now.before = newClassifier(old, nil)
	now.flush(func(_ uint8, called, server netip.Addr) error {
		t.Errorf("flushed the flows from %s to %s", called, server)
		return nil
	})
	if filters := now.filters(); len(filters) != 1 {
		t.Errorf("the filters are %v, want one for the flows on the other ports", filters)
	}
}

func TestConnected(t *testing.T) {
	const established, timeWait = 3, 7
	tests := map[string]struct {
		flow *conntrack.Flow
		want bool
	}{
		"translated by this node":    {flow(6, "10.77.0.101:8111", "10.88.0.10:80", established), true},
		"translated by another node": {flow(6, "10.88.0.10:80", "10.88.0.10:80", established), true},
		"closed":                     {flow(6, "10.88.0.10:80", "10.88.0.10:80", timeWait), false},
		"via a VIP":                  {flow(6, "10.88.9.250:80", "10.88.0.10:80", established), true},
		"task to itself":             {&conntrack.Flow{Protocol: 6, Client: addr("10.88.0.10"), Server: netip.MustParseAddrPort("10.88.0.10:80"), TCPState: established}, false},
		"udp":                        {flow(17, "10.77.0.101:53", "10.88.0.10:80", 0), false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := isConnected(tt.flow); got != tt.want {
				t.Errorf("connected is %t, want %t", got, tt.want)
			}
		})
	}
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }
