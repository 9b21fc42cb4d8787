package bridge

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	miekg "github.com/miekg/dns"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/ingress/dns/dnsfeed"
	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/dns/upstream"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/api/nodeevents"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// The addresses of the lab's host and of its neighbor.
const (
	hostAddr, hostAddr6 = "192.0.2.10", "2001:db8::10"
	peerAddr, peerAddr6 = "192.0.2.1", "2001:db8::1"
	// onHost is the namespace path that stands for the host.
	onHost = ""
)

// lab is a host with a neighbor, a resolver and a Manager.
type lab struct {
	*testing.T
	dir     string
	peer    string // the neighbor's namespace
	cluster atomic.Pointer[ingress.Want]
	events  *nodeevents.Log
	feed    *dnsfeed.Feed
	m       *Manager
	api     *Service
	stop    func() // stops the components that belong to the daemon

	overlays Overlays // for the next daemon; may be nil
}

// inLab runs a test in a process with its own network and mount namespaces.
func inLab(t *testing.T, test func(l *lab)) {
	t.Helper()
	const marker = "MUSTER_TEST_BRIDGE_LAB"
	if os.Getenv(marker) == "" {
		needs.Root(t, "network namespaces")
		needs.Programs(t, "ip", "nft", "nsenter")
		t.Parallel()
		cmd := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.timeout", "2m", "-test.v")
		cmd.Args = append(cmd.Args, "-test.gocoverdir="+flag.Lookup("test.gocoverdir").Value.String()) // count its coverage too
		cmd.Env = append(os.Environ(), marker+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
		out, err := cmd.CombinedOutput()
		if t.Logf("%s", out); err != nil {
			t.Fatal(err)
		}
		return
	}
	l := &lab{T: t, dir: t.TempDir(), events: &nodeevents.Log{}}
	l.run(onHost, "mount -t tmpfs tmpfs "+l.dir)
	t.Cleanup(func() { _ = syscall.Unmount(l.dir, syscall.MNT_DETACH) })
	l.peer = filepath.Join(l.dir, "peer")
	l.must(namespace.Create(l.peer))
	l.run(onHost, "ip link set lo up", "ip link add up0 type veth peer name up0 netns "+l.peer,
		"ip addr add "+hostAddr+"/24 dev up0", "ip addr add "+hostAddr6+"/64 dev up0 nodad", "ip link set up0 up")
	l.run(l.peer, "ip addr add "+peerAddr+"/24 dev up0", "ip addr add "+peerAddr6+"/64 dev up0 nodad", "ip link set up0 up",
		"ip route add default via "+hostAddr, "ip -6 route add default via "+hostAddr6)
	resolv := filepath.Join(l.dir, "resolv.conf")
	l.must(os.WriteFile(resolv, []byte("nameserver 127.0.0.1\n"), 0o644))
	l.background(func(ctx context.Context) error {
		return dns.Run(ctx, dns.Config{Socket: filepath.Join(l.dir, "dns"), Upstream: upstream.Config{Resolv: resolv}})
	})
	l.startDaemon()
	test(l)
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// background runs a component until stop is called or the test ends.
func (l *lab) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			l.Error(err)
		}
	})
	l.Cleanup(stop)
	return stop
}

func (l *lab) startDaemon(inherited ...names.Source) {
	l.Helper()
	l.feed = dnsfeed.New(dns.FeedConfig{Socket: filepath.Join(l.dir, "dns"), Inherited: inherited})
	m, err := New(Config{
		StateDir: filepath.Join(l.dir, "state"), NetnsDir: filepath.Join(l.dir, "netns"), Resolver: l.feed,
		Cluster: l.cluster.Load, Overlays: l.overlays, Events: l.events, Log: slog.New(slog.NewTextHandler(l.Output(), nil)),
	})
	l.must(err)
	l.m, l.api = m, NewService(m)
	stopFeed, stopManager := l.background(l.feed.Run), l.background(m.Run)
	l.stop = func() {
		stopFeed()
		stopManager()
		// Free the ports, as the exit of a real daemon would.
		for _, s := range m.sandboxes {
			m.ports.release(s.ports, nil)
		}
	}
}

// run runs commands in a namespace, and returns the output of the last one.
func (l *lab) run(netns string, commands ...string) (output string) {
	l.Helper()
	for _, command := range commands {
		args := strings.Fields(command)
		if netns != onHost {
			args = append([]string{"nsenter", "--net=" + netns}, args...)
		}
		out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
		if output = string(out); err != nil {
			l.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	return output
}

func (l *lab) create(spec *standalonepb.BridgeSpec) {
	l.Helper()
	_, err := l.api.CreateBridge(l.Context(), &standalonepb.CreateBridgeRequest{Spec: spec})
	l.must(err)
}

func container(name string, ports []*standalonepb.PortBinding, networks ...string) *standalonepb.Container {
	c := &standalonepb.Container{Id: id.NewStandalone(), Name: name, Spec: &standalonepb.Spec{Ports: ports}}
	for _, n := range networks {
		c.Spec.Endpoints = append(c.Spec.Endpoints, &standalonepb.EndpointSpec{Network: n})
	}
	return c
}

func (l *lab) attach(c *standalonepb.Container) {
	l.Helper()
	var err error
	c.Network, err = l.m.Attach(l.Context(), c)
	l.must(err)
}

// start attaches a container that serves port 80.
func (l *lab) start(c *standalonepb.Container) *standalonepb.Container {
	l.Helper()
	l.attach(c)
	l.serve(netnsOf(c), ":80", c.GetName())
	return c
}

func netnsOf(c *standalonepb.Container) string { return c.GetNetwork().GetNetns() }

// addrOf returns the first address of a container's first endpoint.
func addrOf(c *standalonepb.Container) string {
	return netip.MustParsePrefix(c.GetNetwork().GetEndpoints()[0].GetAddresses()[0]).Addr().String()
}

// serve answers TCP and UDP clients with a line that has the name and the client's address.
func (l *lab) serve(netns, addr, name string) {
	l.Helper()
	var tcp net.Listener
	var udp net.PacketConn
	l.must(namespace.In(netns, func() (err error) {
		if tcp, err = net.Listen("tcp", addr); err == nil {
			udp, err = net.ListenPacket("udp", addr)
		}
		return err
	}))
	l.Cleanup(func() { _, _ = tcp.Close(), udp.Close() })
	line := func(client net.Addr) []byte {
		return fmt.Appendln(nil, name, netip.MustParseAddrPort(client.String()).Addr())
	}
	go func() {
		for c, err := tcp.Accept(); err == nil; c, err = tcp.Accept() {
			_, _ = c.Write(line(c.RemoteAddr()))
			_ = c.Close()
		}
	}()
	go func() {
		buf := make([]byte, 16)
		for _, client, err := udp.ReadFrom(buf); err == nil; _, client, err = udp.ReadFrom(buf) {
			_, _ = udp.WriteTo(line(client), client)
		}
	}()
}

func dial(netns, protocol, addr string, timeout time.Duration) (conn net.Conn, err error) {
	err = namespace.In(netns, func() (err error) {
		conn, err = net.DialTimeout(protocol, addr, timeout)
		return err
	})
	return conn, err
}

// sendRequest returns a server's line, or "" after an error.
func sendRequest(conn net.Conn, timeout time.Duration) string {
	_ = conn.SetDeadline(time.Now().Add(timeout))
	if _, isUDP := conn.(*net.UDPConn); isUDP {
		_, _ = conn.Write([]byte("?"))
	}
	line, _ := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(line)
}

// call describes a connection and the line that the server is expected to send. An empty line means that the connection
// fails.
type call struct{ reason, from, protocol, to, want string }

func (l *lab) expect(calls ...call) {
	l.Helper()
	var all sync.WaitGroup
	for _, c := range calls {
		all.Go(func() {
			got, timeout := "", 10*time.Second
			if c.want == "" {
				timeout = 500 * time.Millisecond
			}
			conn, err := dial(c.from, c.protocol, c.to, timeout)
			if err == nil {
				defer conn.Close()
				got = sendRequest(conn, timeout)
			}
			if got != c.want {
				l.Errorf("%s: %s to %s: got %q (%v), want %q", c.reason, c.protocol, c.to, got, err, c.want)
			}
		})
	}
	all.Wait()
}

// resolves checks the sorted data of the A records of a name, or of the PTR records of an address.
func (l *lab) resolves(netns, name string, want ...string) {
	l.Helper()
	conn, err := dial(netns, "udp", dns.Address.String()+":53", time.Second)
	l.must(err)
	defer conn.Close()
	query := new(miekg.Msg).SetQuestion(miekg.Fqdn(name), miekg.TypeA)
	if reverse, err := miekg.ReverseAddr(name); err == nil {
		query.SetQuestion(reverse, miekg.TypePTR)
	}
	response, _, err := (&miekg.Client{Timeout: 10 * time.Second}).ExchangeWithConn(query, &miekg.Conn{Conn: conn})
	l.must(err)
	var got []string
	for _, rr := range response.Answer {
		got = append(got, miekg.Field(rr, 1))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		l.Errorf("%s resolves to %q, want %q", name, got, want)
	}
}

func (l *lab) eventually(desc string, cond func() bool) {
	l.Helper()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(20 * time.Second); !cond(); <-poll.C {
		if time.Now().After(deadline) {
			l.Fatalf("timed out waiting for %s", desc)
		}
	}
}
