package network

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestTrafficDistribution follows the replicas that node1 uses for a VIP, a published port and a route.
func TestTrafficDistribution(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	first := c.Nodes[0]
	c.Load(pack.Nginx("nginx:latest"))
	first.MustMuster("network", "create", "--ipv6", "back")
	first.MustMuster("service", "create", "-d", "--name", "client", "--network", "back", "--constraint", "node.hostname==node1", "--init",
		"nginx:latest", "sleep", "3600")
	first.MustMuster("service", "create", "-q", "--name", "web", "--mode", "global", "--network", "back", "--hostname", "{{.Node.Hostname}}",
		"-p", "8111:80", "-p", "8111:80/udp", "--route", "web.test,port=80,tls=off", "--update-monitor", "500ms", "--drain-timeout", "1s", "nginx:latest")
	c.AwaitRunning("client", 1)
	client, outside := c.Inside(first, "sleep 3600").Namespace, &c.Clients[0].Namespace
	paths := []replicaPath{
		{outside, "tcp", netip.AddrPortFrom(first.Addr, 80)},
		{outside, "tcp", netip.AddrPortFrom(first.Addr, 8111)},
		{outside, "tcp", netip.AddrPortFrom(first.Addr6, 8111)},
		{outside, "udp", netip.AddrPortFrom(first.Addr, 8111)},
	}
	var virtual []string
	for vip := range strings.FieldsSeq(first.MustMuster("service", "inspect", "-f", "{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}", "web")) {
		at := netip.AddrPortFrom(netip.MustParsePrefix(vip).Addr(), 80)
		paths = append(paths, replicaPath{client, "tcp", at}, replicaPath{client, "udp", at})
		virtual = append(virtual, fmt.Sprintf("http://%s/quiet", at))
	}
	if len(virtual) != 2 {
		t.Fatalf("want an IPv4 and an IPv6 VIP: %q", virtual)
	}
	expect := func(want ...string) {
		t.Helper()
		for _, p := range paths {
			c.Eventually(fmt.Sprintf("%s/%s to reach %v", p.to, p.network, want), fleet.Converge, func() error { return p.reaches(t.Context(), want) })
		}
	}
	update := func(flags ...string) {
		first.MustMuster(append([]string{"service", "update", "-q", "web"}, flags...)...)
	}
	serveUDP := func() {
		for _, n := range c.Nodes {
			serveName(t, c.Inside(n, "nginx: master").Namespace, n.Name)
		}
	}

	serveUDP()
	expect("node1", "node2", "node3")
	tasks := fleet.IDs(c.Running(first, "web"))
	external := c.Request(c.Nodes, ":8111/quiet", load.Config{Pause: 20 * time.Millisecond}, load.Config{Pause: 20 * time.Millisecond})
	internal := c.Generate(load.Config{URLs: virtual, Dial: client.Dial, Pause: 20 * time.Millisecond},
		load.Config{URLs: []string{"http://web.test:80/quiet"}, Dial: fleet.RoundRobin(outside, first), Status: http.StatusOK, Pause: 20 * time.Millisecond})
	update("--traffic-distribution", "prefer-same-node")
	expect("node1")
	first.MustMuster("node", "update", "--label-add", "zone=a", "node1")
	first.MustMuster("node", "update", "--label-add", "zone=a", "node2")
	update("--traffic-distribution", "prefer-same-zone")
	expect("node1", "node2")
	update("--traffic-distribution", "prefer-same-node")
	if now := fleet.IDs(c.Running(first, "web")); !slices.Equal(now, tasks) {
		t.Errorf("the tasks changed from %v to %v", tasks, now)
	}

	update("--force", "--constraint-add", "node.labels.busy!=true")
	serveUDP()
	expect("node1")
	first.MustMuster("node", "update", "--label-add", "busy=true", "node1")
	expect("node2")
	first.MustMuster("node", "update", "--label-add", "zone=b", "node1")
	expect("node2", "node3")
	external.None()
	internal.None()
}

// replicaPath is an address through which a client reaches a service whose replicas respond with their node's name.
type replicaPath struct {
	from    *nodes.Namespace
	network string
	to      netip.AddrPort
}

// reaches checks that new connections reach exactly the wanted replicas. It makes many of them, because the round robin
// also advances for other clients.
func (p replicaPath) reaches(ctx context.Context, want []string) error {
	var got []string
	for range 18 {
		name, err := p.request(ctx)
		if err != nil {
			return err
		}
		got = append(got, name)
	}
	if slices.Sort(got); !slices.Equal(slices.Compact(slices.Clone(got)), want) {
		return fmt.Errorf("reached %v", got)
	}
	return nil
}

func (p replicaPath) request(ctx context.Context) (string, error) {
	conn, err := p.from.Dial(ctx, p.network, p.to.String())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(2 * time.Second))
	if _, err := io.WriteString(conn, "GET /quiet HTTP/1.0\r\nHost: web.test\r\n\r\n"); err != nil {
		return "", err
	}
	if p.network == "udp" {
		name := make([]byte, 64)
		n, err := conn.Read(name)
		return string(name[:n]), err
	}
	response, err := io.ReadAll(conn)
	_, body, _ := strings.Cut(string(response), "\r\n\r\n")
	name, _, _ := strings.Cut(body, " ")
	return name, err
}

// serveName responds to each datagram on port 80 with a name. It has a socket for each address, because a task has
// several, and must respond from the one that was called.
func serveName(t *testing.T, in *nodes.Namespace, name string) {
	t.Helper()
	err := in.Do(func() error {
		addrs, err := net.InterfaceAddrs()
		for _, a := range addrs {
			addr := netip.MustParsePrefix(a.String()).Addr()
			if !addr.IsGlobalUnicast() {
				continue
			}
			socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 80)))
			if err != nil {
				return err
			}
			t.Cleanup(func() { socket.Close() })
			go func() {
				for {
					_, from, err := socket.ReadFrom(make([]byte, 64))
					if err != nil {
						return
					}
					_, _ = socket.WriteTo([]byte(name), from)
				}
			}()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
