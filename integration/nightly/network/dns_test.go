package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// dialFrom connects from within a task's network namespace.
func dialFrom(n *nodes.Node, taskID, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return nodes.NamespaceOfTask(n, taskID).Dial(ctx, network, addr)
}

// nameServer runs a DNS server on a node, at the address of this host's first name server. It
// resolves every name to addr.
func nameServer(t *testing.T, n *nodes.Node, addr string) {
	t.Helper()
	conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil || len(conf.Servers) == 0 {
		t.Skip("this host has no nameserver in /etc/resolv.conf")
	}
	at := conf.Servers[0]
	_, _ = n.Output(t.Context(), "ip", "addr", "add", at, "dev", "lo") // the address may already exist
	started := make(chan struct{})
	s := &dns.Server{NotifyStartedFunc: func() { close(started) }, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg)
		m.SetReply(q)
		m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(addr)}}
		_ = w.WriteMsg(m)
	})}
	err = n.Do(func() (err error) {
		s.PacketConn, err = net.ListenPacket("udp", net.JoinHostPort(at, "53"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.ActivateAndServe() }()
	<-started
	t.Cleanup(func() { _ = s.Shutdown() })
}

// resolvers returns the PIDs of a node's resolver processes.
func resolvers(t *testing.T, n *nodes.Node) (pids []int) {
	t.Helper()
	all, err := n.Processes()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if len(p.Args) > 1 && filepath.Base(p.Args[0]) == "muster" && p.Args[1] == "resolver" {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// TestExternalDNSLookups checks that a task resolves external names and its node, even while the daemon and
// the resolver are killed and while both are upgraded.
func TestExternalDNSLookups(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1)
	node := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	nameServer(t, node, "192.0.2.80")
	bare := node.Inventory()
	node.MustMuster("service", "create", "-q", "--name", "web", "busybox:latest", "sh", "-c",
		"nslookup example.com; nslookup host.docker.internal; exec sleep 1000000")
	c.Eventually("the task to resolve both names", 20*time.Second, func() error {
		out := node.MustMuster("service", "logs", "--raw", "web")
		if !strings.Contains(out, "192.0.2.80") || !strings.Contains(out, node.Addr.String()) {
			return errors.New(out)
		}
		return nil
	})
	task := c.Running(node, "web")[0].ID

	stop := make(chan struct{})
	var wg sync.WaitGroup
	queries := 0
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if got, err := story.LookUp(node, task, "host.muster.internal"); err != nil || got != node.Addr.String() {
				t.Errorf("lookup %d: %s, %v", queries, got, err)
			}
			queries++
		}
	})
	// The function "another" waits until a single new resolver has replaced the previous ones.
	another := func(before []int) {
		t.Helper()
		c.Eventually("a new resolver process", 20*time.Second, func() error {
			if now := resolvers(t, node); len(now) != 1 || slices.Equal(now, before) {
				return fmt.Errorf("resolver processes = %v, want one that replaces %v", now, before)
			}
			return nil
		})
	}
	first := resolvers(t, node)
	node.KillDaemon()
	if got, err := story.LookUp(node, task, "example.com"); err != nil || got != "192.0.2.80" {
		t.Errorf("lookup without a daemon: %s, %v", got, err)
	}
	node.Start()
	c.AwaitReady(1)
	if now := resolvers(t, node); len(first) != 1 || !slices.Equal(now, first) {
		t.Errorf("resolver processes after the daemon restart = %v, want %v (unchanged)", now, first)
	}
	if err := unix.Kill(first[0], unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	another(first)
	second, now := resolvers(t, node), time.Now()
	if err := os.Chtimes(filepath.Join(checkout.Dir(), "bin", "muster"), now, now); err != nil {
		t.Fatal(err)
	}
	node.Stop()
	node.Start()
	another(second)
	if out := node.MustMuster("node", "doctor"); !strings.Contains(out, "No problems found.") {
		t.Errorf("node doctor reported problems:\n%s", out)
	}
	close(stop)
	wg.Wait()
	t.Logf("%d lookups", queries)
	node.MustMuster("service", "rm", "web")
	c.Eventually("the service to be cleaned up", 30*time.Second, func() error {
		if left := node.Inventory().Minus(bare).OfTasks(); len(left) > 0 {
			return fmt.Errorf("resources remain:\n%s", left)
		}
		return nil
	})
}

// TestServicesFindEachOther checks that service names resolve only for tasks in the service's
// networks. The results match the currently serving tasks, even after the daemon or the resolver is
// killed.
func TestServicesFindEachOther(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	c.Load(pack.Nginx("nginx:latest"))
	for _, node := range c.Nodes {
		nameServer(t, node, "192.0.2.80")
	}
	first.MustMuster("network", "create", "--subnet", "10.99.0.0/24", "back")
	first.MustMuster("service", "create", "-q", "--name", "db", "--network", "name=back,alias=store", "--replicas", "2", "-p", "8111:80", "nginx:latest")
	first.MustMuster("service", "create", "-q", "--name", "web", "--network", "back", "busybox:latest", "sleep", "1000000")
	first.MustMuster("service", "create", "-q", "--name", "stranger", "busybox:latest", "sleep", "1000000")
	at := func(service string) (node *nodes.Node, taskID string) {
		t.Helper()
		task := c.Running(first, service)[0]
		i := slices.IndexFunc(c.Nodes, func(n *nodes.Node) bool { return n.Name == task.Node })
		return c.Nodes[i], task.ID
	}
	node, web := at("web")
	found := func(name string) []string {
		t.Helper()
		got, err := story.LookUp(node, web, name)
		if err != nil {
			t.Errorf("look up %s from web: %v", name, err)
		}
		return strings.Fields(got)
	}
	virtual := found("db")
	if len(virtual) != 1 || !strings.HasPrefix(virtual[0], "10.99.0.") || !slices.Equal(found("store"), virtual) {
		t.Fatalf("db resolves to %v and store to %v, want the same single virtual IP", virtual, found("store"))
	}
	for _, addr := range []string{net.JoinHostPort(virtual[0], "80"), net.JoinHostPort(found("host.docker.internal")[0], "8111")} {
		conn, err := dialFrom(node, web, "tcp", addr)
		if err != nil {
			t.Errorf("connect from web to db: %v", err)
			continue
		}
		_ = conn.Close()
	}
	for _, n := range []string{"2", "3", "1"} {
		first.MustMuster("service", "scale", "-q", "db="+n)
		if tasks := found("tasks.db"); fmt.Sprint(len(tasks)) != n || slices.Contains(tasks, virtual[0]) {
			t.Errorf("with %s replicas, tasks.db resolves to %v, want one address per task", n, tasks)
		}
	}
	elsewhere, outsider := at("stranger")
	if got, err := story.LookUp(elsewhere, outsider, "db"); err != nil || got != "192.0.2.80" {
		t.Errorf("outside the network, db resolves to %s, %v; want the upstream server's address", got, err)
	}
	one := found("db.1")
	node.KillDaemon()
	if got := found("db.1"); len(one) != 1 || !slices.Equal(got, one) {
		t.Errorf("without a daemon, db.1 resolves to %v, want %v (unchanged)", got, one)
	}
	node.Start()
	for _, pid := range resolvers(t, node) {
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	if got := found("db"); !slices.Equal(got, virtual) {
		t.Errorf("after the resolver was killed, db resolves to %v, want %v (unchanged)", got, virtual)
	}
}
