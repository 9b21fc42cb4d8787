package bridge

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/host/sysctl"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

type (
	ports = []*standalonepb.PortBinding
	spec  = standalonepb.BridgeSpec
)

func subnets(prefixes ...string) (all []*standalonepb.Subnet) {
	for _, p := range prefixes {
		all = append(all, &standalonepb.Subnet{Subnet: p})
	}
	return all
}

// withAndWithoutBridgeNetfilter runs check in both modes, if the kernel has br_netfilter.
func withAndWithoutBridgeNetfilter(l *lab, check func()) {
	for _, on := range []string{"0", "1"} {
		l.Log("bridge-nf-call-iptables:", on, sysctl.Write("net/bridge/bridge-nf-call-iptables", on))
		check()
	}
}

func TestIsolation(t *testing.T) {
	inLab(t, func(l *lab) {
		l.create(&spec{Name: "app"})
		l.create(&spec{Name: "inner", Internal: true})
		l.create(&spec{Name: "apart", Options: map[string]string{optionICC: "false", optionMasquerade: "false", optionMTU: "1400", optionDevice: "apart0"}})
		start := func(name, network string) *standalonepb.Container { return l.start(container(name, nil, network)) }
		a, b, other := start("a", "app"), start("b", "app"), start("other", "bridge")
		in1, in2, lone1, lone2 := start("in1", "inner"), start("in2", "inner"), start("lone1", "apart"), start("lone2", "apart")
		l.serve(l.peer, ":80", "peer")
		l.serve(onHost, ":81", "host")
		l.run(netnsOf(in2), "ip route add default via 172.19.0.1")
		l.run(netnsOf(lone2), "ip route add "+addrOf(lone1)+" via 172.20.0.1")
		withAndWithoutBridgeNetfilter(l, func() {
			l.expect(
				call{"same network", netnsOf(a), "tcp", addrOf(b) + ":80", "b " + addrOf(a)},
				call{"outbound", netnsOf(a), "tcp", peerAddr + ":80", "peer " + hostAddr},
				call{"to the host", netnsOf(a), "tcp", hostAddr + ":81", "host " + addrOf(a)},
				call{"from the host", onHost, "tcp", addrOf(a) + ":80", "a 172.18.0.1"},
				call{"other network", netnsOf(a), "tcp", addrOf(other) + ":80", ""},
				call{"not published", l.peer, "tcp", addrOf(a) + ":80", ""},
				call{"within internal", netnsOf(in1), "udp", addrOf(in2) + ":80", "in2 " + addrOf(in1)},
				call{"internal to the host", netnsOf(in1), "tcp", "172.19.0.1:81", "host " + addrOf(in1)},
				call{"out of internal, with a route", netnsOf(in2), "tcp", peerAddr + ":80", ""},
				call{"into internal", netnsOf(a), "tcp", addrOf(in2) + ":80", ""},
				call{"no icc", netnsOf(lone1), "tcp", addrOf(lone2) + ":80", ""},
				call{"no icc, through the gateway", netnsOf(lone2), "tcp", addrOf(lone1) + ":80", ""},
				call{"no masquerade", netnsOf(lone1), "tcp", peerAddr + ":80", "peer " + addrOf(lone1)},
			)
		})
		if got := l.run(netnsOf(lone1), "ip link show eth0") + l.run(onHost, "ip link show apart0"); strings.Count(got, "mtu 1400") != 2 {
			l.Errorf("the MTU is not 1400:\n%s", got)
		}
	})
}

func TestPublishedPorts(t *testing.T) {
	inLab(t, func(l *lab) {
		l.create(&spec{Name: "dual", Ipv6: true, Subnets: subnets("10.5.0.0/24", "fd05::/64")})
		web := l.start(container("web", ports{
			{Target: 80, Published: 8080},
			{Target: 80, Published: 8080, Protocol: "udp"},
			{Target: 80, Published: 8080, Protocol: "sctp"},
			{Target: 80, Published: 8081, HostIp: "127.0.0.1"},
			{Target: 80, Published: 8080, PublishedEnd: 8090},
			{Target: 80},
		}, "bridge"))
		sibling := l.start(container("sibling", ports{{Target: 80, Published: 8081, HostIp: hostAddr}}, "bridge"))
		six := l.start(container("six", ports{{Target: 80, Published: 8086}}, "dual"))
		l.serve(l.peer, ":80", "peer")
		withAndWithoutBridgeNetfilter(l, func() {
			l.expect(
				call{"client address", l.peer, "tcp", hostAddr + ":8080", "web " + peerAddr},
				call{"client address", l.peer, "udp", hostAddr + ":8080", "web " + peerAddr},
				call{"first free port of a range", l.peer, "tcp", hostAddr + ":8082", "web " + peerAddr},
				call{"dynamic", l.peer, "tcp", hostAddr + ":32768", "web " + peerAddr},
				call{"one address", l.peer, "tcp", hostAddr + ":8081", "sibling " + peerAddr},
				call{"one address", onHost, "tcp", "127.0.0.1:8081", "web 172.17.0.1"},
				call{"localhost", onHost, "udp", "127.0.0.1:8080", "web 172.17.0.1"},
				call{"localhost", onHost, "tcp", "[::1]:8080", "web 172.17.0.1"},
				call{"hairpin", netnsOf(web), "tcp", hostAddr + ":8080", "web 172.17.0.1"},
				call{"same network", netnsOf(sibling), "tcp", hostAddr + ":8080", "web 172.17.0.1"},
				call{"other network", netnsOf(six), "tcp", hostAddr + ":8080", "web 172.17.0.1"},
				call{"IPv6", l.peer, "tcp", "[" + hostAddr6 + "]:8086", "six " + peerAddr6},
				call{"IPv6 to IPv4", l.peer, "tcp", "[" + hostAddr6 + "]:8080", "web 172.17.0.1"},
				call{"IPv6 outbound", netnsOf(six), "tcp", "[" + peerAddr6 + "]:80", "peer " + hostAddr6},
				call{"IPv6, not published", l.peer, "tcp", "[fd05::2]:80", ""},
			)
		})
		if got := l.run(onHost, "nft list table ip muster_bridges"); !strings.Contains(got, "sctp . 8080 : 172.17.0.2 . 80") {
			l.Errorf("no SCTP port in:\n%s", got)
		}

		l.serve(onHost, "127.0.0.1:81", "host")
		for netns, route := range map[string]string{l.peer: hostAddr + " dev up0", netnsOf(sibling): "172.17.0.1 dev eth0"} {
			l.must(namespace.In(netns, func() error { return sysctl.Write("net/ipv4/conf/all/route_localnet", "1") }))
			l.run(netns, "ip addr flush dev lo", "ip route add 127.0.0.0/8 via "+route)
			l.expect(call{"loopback port", netns, "tcp", "127.0.0.1:8081", ""}, call{"loopback service", netns, "tcp", "127.0.0.1:81", ""})
		}
	})
}

func TestPortConflicts(t *testing.T) {
	inLab(t, func(l *lab) {
		l.start(container("web", ports{{Target: 80, Published: 8080}}, "bridge"))
		l.serve(onHost, ":81", "host")
		l.serve(onHost, ":443", "proxy")
		l.cluster.Store(&ingress.Want{Proxy: true, Ports: []ingress.Port{{Protocol: unix.IPPROTO_TCP, Published: 82}}})
		for want, p := range map[string]*standalonepb.PortBinding{
			"muster's HTTP proxy uses ports 80 and 443":                            {Published: 443},
			"Bind for 127.0.0.1:8080 failed: port is already allocated":            {Published: 8080, HostIp: "127.0.0.1"},
			"failed to bind host port 0.0.0.0:81/udp: address already in use":      {Published: 81, Protocol: "udp"},
			"Bind for 0.0.0.0:82 failed: port is already allocated by the cluster": {Published: 82},
			"all host ports in 81-82/tcp are already allocated":                    {Published: 81, PublishedEnd: 82},
			"cannot assign requested address":                                      {Published: 83, HostIp: "192.0.2.99"},
			"cannot publish udp port 80 on ::1":                                    {Published: 83, HostIp: "::1", Protocol: "udp"},
			"invalid port mapping":                                                 {Published: 65536},
		} {
			p.Target = 80
			if _, err := l.m.Attach(l.Context(), container("late", ports{{Target: 80, Published: 90}, p}, "bridge")); err == nil || !strings.Contains(err.Error(), want) {
				l.Errorf("got %v, want %q", err, want)
			}
		}
		late := l.start(container("late", ports{{Target: 80, Published: 90}}, "bridge"))
		if entries, _ := os.ReadDir(l.m.cfg.NetnsDir); len(entries) != 2 || addrOf(late) != "172.17.0.3" {
			l.Errorf("the failures left something behind: namespaces %v, next address %s", entries, addrOf(late))
		}
	})
}

func TestPortWithoutContainerLeadsNowhere(t *testing.T) {
	inLab(t, func(l *lab) {
		l.serve(onHost, "127.0.0.1:81", "host")
		_, _, err := l.m.reserve(l.Context(), container("starting", ports{{Target: 81, Published: 8080}}, "bridge"))
		l.must(err)
		l.expect(call{"before the container has a namespace", l.peer, "tcp", hostAddr + ":8080", ""})
	})
}

func TestRepeatedRestore(t *testing.T) {
	inLab(t, func(l *lab) {
		web := l.start(container("web", ports{{Target: 80, Published: 8080}}, "bridge"))
		l.stop()
		l.startDaemon(names.Standalone)
		for range 2 {
			l.must(l.m.Restore(l.Context(), []*standalonepb.Container{web}))
		}
		l.must(l.m.Detach(l.Context(), web.GetId()))
		l.attach(web) // fails if the port is still allocated
	})
}

func TestUDPFlowFollowsItsPort(t *testing.T) {
	inLab(t, func(l *lab) {
		l.attach(container("idle", nil, "bridge"))
		conn, err := dial(l.peer, "udp", hostAddr+":53", time.Second)
		l.must(err)
		defer conn.Close()
		sendRequest(conn, time.Second) // starts a flow to the host itself
		for _, name := range []string{"first", "second"} {
			c := l.start(container(name, ports{{Protocol: "udp", Target: 80, Published: 53}}, "bridge"))
			if got := sendRequest(conn, 10*time.Second); got != name+" "+peerAddr {
				l.Errorf("got %q from %s", got, name)
			}
			l.must(l.m.Detach(l.Context(), c.GetId()))
			l.attach(container("after-"+name, nil, "bridge")) // takes the address of the detached container
		}
	})
}

func TestNames(t *testing.T) {
	inLab(t, func(l *lab) {
		l.create(&spec{Name: "my.net"})
		db := container("db", nil, "my.net", "bridge")
		db.Spec.Task, db.Spec.Endpoints[0].Aliases = &clusterpb.TaskSpec{Hostname: "dbhost"}, []string{"store"}
		app, legacy := container("app", nil, "my.net"), container("legacy", nil, "bridge")
		app.Spec.Endpoints[0].Aliases, app.Spec.Endpoints[0].Links = []string{"store"}, []string{"db:sql"}
		legacy.Spec.Endpoints[0].Links = []string{"/db:/legacy/sql"}
		for _, c := range []*standalonepb.Container{app, legacy, db} {
			l.attach(c)
		}
		for _, name := range []string{"db", "DB.my.net", "dbhost", db.GetId()[:12], "sql"} {
			l.resolves(netnsOf(app), name, addrOf(db))
		}
		l.resolves(netnsOf(app), "store", addrOf(app), addrOf(db))
		l.resolves(netnsOf(app), addrOf(db), "db.my.net.")
		l.resolves(netnsOf(legacy), "sql", "172.17.0.3")
		l.resolves(netnsOf(legacy), "dbhost", "172.17.0.3")
		l.resolves(netnsOf(db), "legacy")
		db.Name = "renamed"
		l.attach(db)
		l.resolves(netnsOf(app), "renamed", addrOf(db))
		l.resolves(netnsOf(app), "db")
	})
}

// eventStream collects the events of a NodeEventService call.
type eventStream struct {
	grpc.ServerStream
	lines []string
}

func (*eventStream) Context() context.Context { return context.Background() }

func (s *eventStream) Send(r *standalonepb.WatchNodeEventsResponse) error {
	for _, e := range r.GetEvents() {
		s.lines = append(s.lines, e.GetAction()+" "+e.GetName())
	}
	return nil
}

func TestConnectAndDisconnect(t *testing.T) {
	inLab(t, func(l *lab) {
		l.create(&spec{Name: "front", Subnets: subnets("10.5.0.0/24")})
		c := l.start(container("c", ports{{Target: 80, Published: 8080}}, "bridge"))
		before := proto.CloneOf(c.GetNetwork())
		front := &standalonepb.EndpointSpec{
			Network: "front", Addresses: []string{"10.5.0.77"}, MacAddress: "02:00:00:00:00:77", LinkLocalAddresses: []string{"169.254.8.8"}, GatewayPriority: 1,
			Options: map[string]string{optionSysctls: "net.ipv4.conf.IFNAME.missing=1"},
		}
		c.Spec.Endpoints = append(c.Spec.Endpoints, front)
		if _, err := l.m.Attach(l.Context(), c); err == nil || strings.Contains(l.run(netnsOf(c), "ip link"), "eth1") {
			l.Errorf("an unknown sysctl gave %v, and must leave no interface", err)
		}
		l.expect(call{"after a failed connect", onHost, "tcp", "127.0.0.1:8080", "c 172.17.0.1"})

		front.Options = nil
		l.attach(c)
		if got := c.GetNetwork().GetEndpoints()[0]; !proto.Equal(got, before.GetEndpoints()[0]) {
			l.Errorf("the first endpoint changed to %v", got)
		}
		inside := l.run(netnsOf(c), "ip addr show eth1") + l.run(netnsOf(c), "ip route")
		for _, want := range []string{"10.5.0.77/24", "02:00:00:00:00:77", "169.254.8.8/16", "default via 10.5.0.1"} {
			if !strings.Contains(inside, want) {
				l.Errorf("no %q in:\n%s", want, inside)
			}
		}
		l.expect(call{"the port follows the gateway", onHost, "tcp", "127.0.0.1:8080", "c 10.5.0.1"})
		if _, err := l.api.RemoveBridge(l.Context(), &standalonepb.RemoveBridgeRequest{Bridge: "front"}); !errdefs.IsFailedPrecondition(err) {
			l.Errorf("removing a network in use: %v", err)
		}

		c.Spec.Endpoints = c.Spec.Endpoints[:1]
		l.attach(c)
		l.expect(call{"after a disconnect", l.peer, "tcp", hostAddr + ":8080", "c " + peerAddr})
		_, err := l.api.RemoveBridge(l.Context(), &standalonepb.RemoveBridgeRequest{Bridge: "front"})
		l.must(err)
		var stream eventStream
		l.must(l.events.WatchNodeEvents(&standalonepb.WatchNodeEventsRequest{Since: &timestamppb.Timestamp{}, Until: timestamppb.Now()}, &stream))
		if got, want := strings.Join(stream.lines, ", "), "create front, connect bridge, connect front, disconnect front, destroy front"; got != want {
			l.Errorf("got events %s, want %s", got, want)
		}
	})
}

func TestDaemonRestart(t *testing.T) {
	inLab(t, func(l *lab) {
		l.create(&spec{Name: "app"})
		web, dead := l.start(container("web", ports{{Target: 80, Published: 8080}}, "app")), l.start(container("dead", nil, "bridge"))
		task := filepath.Join(l.dir, "task")
		l.must(namespace.Create(task))
		l.run(task, "ip link set lo up")
		sendCluster := func(clients ...names.Client) {
			applied := make(chan struct{})
			l.must(l.feed.Send(names.Cluster, names.Update{Whole: true, Clients: clients}, func() { close(applied) }))
			<-applied
		}
		taskClient := names.Client{ID: "task", Netns: task, Hosts: []names.Host{{Name: "node", Addrs: []netip.Addr{netip.MustParseAddr(hostAddr)}}}}
		sendCluster(taskClient)
		works := func(stage string) {
			l.expect(call{stage, onHost, "tcp", "127.0.0.1:8080", "web 172.18.0.1"}, call{stage, l.peer, "tcp", hostAddr + ":8080", "web " + peerAddr})
			l.resolves(netnsOf(web), "web", addrOf(web))
			l.resolves(task, "node", hostAddr)
		}
		l.stop()
		works("without a daemon")

		l.startDaemon(names.Cluster, names.Standalone)
		sendCluster(taskClient)
		works("before Restore")
		l.stop()

		l.run(onHost, "nft flush ruleset", "ip link del "+l.m.networks.named("app").device)
		l.startDaemon(names.Cluster, names.Standalone)
		l.must(l.m.Restore(l.Context(), []*standalonepb.Container{web}))
		if next := l.start(container("next", nil, "app")); addrOf(next) == addrOf(web) || namespace.Is(netnsOf(dead)) {
			l.Errorf("the next container got %s; the dead one has a namespace: %t", addrOf(next), namespace.Is(netnsOf(dead)))
		}
		works("before the worker's first update")

		sendCluster()
		l.resolves(netnsOf(web), "web", addrOf(web))
		l.run(onHost, "nft flush table ip muster_bridges")
		l.eventually("the repair", func() bool { return strings.Contains(l.run(onHost, "nft list ruleset"), "masquerade") })
	})
}

// leaseStream passes the namespace of a lease to a channel.
type leaseStream struct {
	grpc.ServerStream
	ctx   context.Context
	netns chan string
}

func (s leaseStream) Context() context.Context { return s.ctx }

func (s leaseStream) Send(r *standalonepb.LeaseNamespaceResponse) error {
	s.netns <- r.GetNetns()
	return nil
}

func TestKernelStateExistsOnlyWhileNeeded(t *testing.T) {
	inLab(t, func(l *lab) {
		state := func() string { return l.run(onHost, "nft list tables") + l.run(onHost, "ip link show type bridge") }
		l.create(&spec{Name: "app", Ipv6: true})
		l.must(l.m.Restore(l.Context(), nil))
		if got := state(); got != "" {
			l.Errorf("before the first container: %s", got)
		}
		l.run(onHost, "ip addr add 172.17.0.1/16 dev up0") // as if Docker had started later
		l.serve(l.peer, ":80", "peer")
		leased := make(chan string)
		endLease := l.background(func(ctx context.Context) error {
			if err := l.api.LeaseNamespace(nil, leaseStream{ctx: ctx, netns: leased}); ctx.Err() == nil {
				return err
			}
			return nil
		})
		l.expect(call{"lease", <-leased, "tcp", peerAddr + ":80", "peer " + hostAddr})
		if got, err := l.m.HostGateway(); err != nil || got.String() != "172.19.0.1" {
			l.Errorf("the default network has the gateway %s (%v), want the next free subnet", got, err)
		}
		endLease()

		var all sync.WaitGroup
		var addrs sync.Map
		containers := make([]*standalonepb.Container, 20)
		for i := range containers {
			all.Go(func() {
				containers[i] = l.start(container(fmt.Sprint("c", i), ports{{Target: 80}}, "app"))
				if _, taken := addrs.Swap(addrOf(containers[i]), i); taken {
					l.Errorf("%s is allocated twice", addrOf(containers[i]))
				}
			})
		}
		all.Wait()
		for _, c := range containers {
			l.expect(call{"concurrent start", l.peer, "tcp", fmt.Sprint(hostAddr, ":", c.GetNetwork().GetPorts()[0].GetPublished()), c.GetName() + " " + peerAddr})
			all.Go(func() { l.must(l.m.Detach(l.Context(), c.GetId())) })
		}
		all.Wait()
		l.stop()
		if got := state(); got != "" {
			l.Errorf("after the last container: %s", got)
		}
	})
}
