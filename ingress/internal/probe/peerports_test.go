package probe

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/integration/needs"
)

const (
	peerHTTP, peerHTTPS, peerPublished = "192.0.2.3:80", "192.0.2.3:443", "192.0.2.3:8080"
	firstTask, secondTask              = "10.0.0.8:80", "10.0.0.9:80"
)

// probedPeer is a node with routes and one published port.
type probedPeer struct {
	PeerPorts
	want   desired.Want
	isDown bool
	// dropped is the port that the prober's own firewall drops.
	dropped string

	mu   sync.Mutex
	syns map[string]int
}

func newProbedPeer() *probedPeer {
	tasks := []desired.Endpoint{{Addr4: netip.MustParseAddrPort(firstTask)}, {Addr4: netip.MustParseAddrPort(secondTask)}}
	return &probedPeer{syns: make(map[string]int), want: desired.Want{
		Self: desired.Node{Index: 2}, Proxy: true,
		Nodes: []desired.Node{{ID: "n3", Index: 3, Underlay: netip.MustParseAddr("192.0.2.3")}},
		Ports: []desired.Port{{Protocol: unix.IPPROTO_TCP, Published: 8080, Endpoints: tasks}},
	}}
}

// run returns the ports that the last round reports. The closed addresses fail with err, or send a reset if that is nil.
func (p *probedPeer) run(rounds int, err error, closed ...string) (reported string) {
	connect := func(to netip.AddrPort) (bool, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.syns[to.String()]++
		if slices.Contains(closed, to.String()) {
			return false, err
		}
		return true, nil
	}
	isDropped := func(port string) bool { return port == p.dropped }
	for range rounds {
		reported = ""
		if f, ok := errors.AsType[*Finding](p.check(&p.want, isDropped, func(string) bool { return p.isDown }, connect)); ok && f.NodeID == "n3" {
			reported = strings.Join(f.Ports, " ")
		}
	}
	return reported
}

// detectionRounds is the longest time from a fault to its report.
const detectionRounds = peerPortRounds + peerPortFailures - 1

func TestPeerPorts(t *testing.T) {
	silence := os.ErrDeadlineExceeded
	for name, tt := range map[string]struct {
		before, after []string // the closed addresses
		err           error
		want          string
	}{
		"routes are closed":        {nil, []string{peerHTTP, peerHTTPS}, silence, "80/tcp 443/tcp"},
		"a port is not translated": {nil, []string{peerPublished}, nil, "8080/tcp"},
		"closed from the start":    {[]string{peerHTTP, peerPublished}, []string{peerHTTP, peerHTTPS, peerPublished}, silence, "443/tcp"},
		"one task is silent":       {nil, []string{peerPublished, secondTask}, silence, ""},
		"one task has no listener": {nil, []string{peerPublished, firstTask}, nil, ""},
		"the prober cannot send":   {nil, []string{peerHTTP}, unix.EPERM, ""},
	} {
		p := newProbedPeer()
		p.run(1, tt.err, tt.before...)
		if got := p.run(detectionRounds-1, tt.err, tt.after...); got != "" {
			t.Errorf("%s: %s is reported early", name, got)
		}
		for range 2 * detectionRounds {
			if got := p.run(1, tt.err, tt.after...); got != tt.want {
				t.Errorf("%s: got %q, want %q", name, got, tt.want)
			}
		}
		if got := p.run(peerPortRounds, nil); got != "" {
			t.Errorf("%s: %s is reported after the repair", name, got)
		}
	}
}

func TestPeerPortsAreNotReportedDuringARebootOrARollout(t *testing.T) {
	p := newProbedPeer()
	p.run(1, nil)
	p.isDown = true
	if got := p.run(detectionRounds, nil, peerHTTP, peerPublished); got != "" {
		t.Errorf("%s is reported while the node is down", got)
	}
	p.isDown = false
	tasks := p.want.Ports[0].Endpoints
	p.want.Ports[0].Endpoints = nil
	if got := p.run(detectionRounds, nil, peerPublished); got != "" {
		t.Errorf("%s is reported without a task", got)
	}
	p.want.Ports[0].Endpoints = tasks
	if got := p.run(detectionRounds, nil, peerPublished); got != "8080/tcp" {
		t.Errorf("got %q for a port that stays closed afterwards", got)
	}
}

func TestPeerIsNotBlamedForTheProbersFirewall(t *testing.T) {
	p := newProbedPeer()
	p.run(1, nil)
	p.dropped = "8080/tcp"
	if got := p.run(detectionRounds, nil, peerPublished); got != "8080/tcp" {
		t.Errorf("got %q while the prober runs no task of the port", got)
	}
	local := desired.Attachment{Addrs: []netip.Addr{netip.MustParseAddrPort(secondTask).Addr()}}
	p.want.Tasks = []desired.Task{{Attachments: []desired.Attachment{local}}}
	if got := p.run(detectionRounds, nil, peerHTTP, peerPublished); got != "80/tcp" {
		t.Errorf("got %q while the prober drops 8080/tcp", got)
	}
	p.dropped = ""
	if got := p.run(detectionRounds, nil, peerPublished); got != "8080/tcp" {
		t.Errorf("got %q for a port that stays closed afterwards", got)
	}
}

func TestPeerPortsAreProbedRarely(t *testing.T) {
	const roundsPerHour = 720
	p := newProbedPeer()
	p.run(1, nil, peerPublished)
	p.run(roundsPerHour-1, nil, peerPublished, peerHTTPS)
	if open, reported, neverOpen := p.syns[peerHTTP], p.syns[peerHTTPS], p.syns[peerPublished]; open != 180 || reported != 183 || neverOpen != 12 {
		t.Errorf("probes in an hour: %v", p.syns)
	}
}

func TestEachNodeProbesTheNextInARing(t *testing.T) {
	nodes := []desired.Node{{Index: 7}, {Index: 1}, {Index: 3, NoInbound: true}, {Index: 4}, {Index: 6, Legacy: true}}
	for self, want := range map[uint32]uint32{2: 4, 5: 7, 9: 1} {
		if got := successor(&desired.Want{Self: desired.Node{Index: self}, Nodes: nodes}); got.Index != want {
			t.Errorf("node %d probes %d, want %d", self, got.Index, want)
		}
	}
	if err := new(PeerPorts).check(&desired.Want{Proxy: true}, nil, nil, nil); err != nil {
		t.Errorf("a single node: %v", err)
	}
}

func TestRestrictedAndSleepingPortsAreNotProbed(t *testing.T) {
	some := netip.MustParsePrefix("192.0.2.0/24")
	ports := []desired.Port{{}, {HostMode: true}, {At: some}, {Allow: []netip.Prefix{some}}, {OnDemand: "web"}}
	for i := range ports {
		ports[i].Protocol = unix.IPPROTO_TCP
		ports[i].Published = uint16(8000 + i)
	}
	if got := slices.Collect(maps.Keys(publicPorts(&desired.Want{Ports: ports}))); !slices.Equal(got, []uint16{8000}) {
		t.Errorf("got %v, want only the first port", got)
	}
}

func TestSendSYN(t *testing.T) {
	needs.Root(t, "raw sockets")
	for _, host := range []string{"127.0.0.1", "[::1]"} {
		l, err := net.Listen("tcp", host+":0")
		if err != nil && host == "[::1]" {
			t.Skipf("the kernel has no IPv6: %v", err)
		} else if err != nil {
			t.Fatal(err)
		}
		to := l.Addr().(*net.TCPAddr).AddrPort()
		isOpen, err := sendSYN(t.Context(), to)
		l.Close()
		if !isOpen || err != nil {
			t.Errorf("%s with a listener: %t, %v", host, isOpen, err)
		}
		if isOpen, err := sendSYN(t.Context(), to); isOpen || err != nil {
			t.Errorf("%s without a listener: %t, %v", host, isOpen, err)
		}
	}
}

// The peer may prefer a task that this node does not use.
func TestPeerPortIsNotReportedIfADistantTaskFails(t *testing.T) {
	p := newProbedPeer()
	port := &p.want.Ports[0]
	port.Endpoints, port.Distant = port.Endpoints[:1], port.Endpoints[1:]
	p.run(1, nil)
	if got := p.run(2*detectionRounds, nil, peerPublished, secondTask); got != "" {
		t.Errorf("%s is reported", got)
	}
}

func TestHTTPPortsThatOtherNodesCloseTooAreNotReported(t *testing.T) {
	p := newProbedPeer()
	p.want.Nodes = append(p.want.Nodes, desired.Node{ID: "n1", Index: 1, Underlay: netip.MustParseAddr("192.0.2.1")})
	p.run(1, nil)
	for range 2 * detectionRounds {
		if got := p.run(1, nil, peerHTTP, "192.0.2.1:80"); got != "" {
			t.Fatalf("%s is reported", got)
		}
	}
	if got := p.run(peerPortRounds, nil, peerHTTP); got != "80/tcp" {
		t.Errorf("got %q while another node accepts connections", got)
	}
}
