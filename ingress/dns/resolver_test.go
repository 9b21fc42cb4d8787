package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/namespace"
)

// addTwoTasks configures the resolver with two tasks in separate networks.
func addTwoTasks(n *node) (front, back string) {
	front, back = n.netns("front"), n.netns("back")
	n.change(names.Update{
		Whole: true, Index: 1,
		Networks: []names.Network{{ID: "f"}, {ID: "b"}},
		Services: []names.Service{service("f", "web", "10.1.0.2"), service("b", "db", "10.2.0.2")},
		Clients:  []names.Client{{ID: "front", Netns: front, Networks: []string{"f"}}, {ID: "back", Netns: back, Networks: []string{"b"}, Internal: true}},
	})
	return front, back
}

// TestNames checks that each task resolves its own networks' names at 127.0.0.11, over UDP and TCP.
// External names are forwarded to the node's servers or refused.
func TestNames(t *testing.T) {
	n := newNode(t)
	n.server(n.home, "127.0.0.1:53", "192.0.2.9")
	n.resolver()
	front, back := addTwoTasks(n)
	for _, network := range []string{"udp", "tcp"} {
		for _, tt := range []struct{ netns, name, want string }{
			{front, "web.", "NOERROR 10.1.0.2"},
			{back, "db.", "NOERROR 10.2.0.2"},
			{front, "db.", "NOERROR 192.0.2.9"}, // resolved upstream
			{front, "example.com.", "NOERROR 192.0.2.9"},
			{back, "web.", "REFUSED"},
			{back, "example.com.", "REFUSED"},
		} {
			if got := n.query(n.connect(tt.netns, network), tt.name); got != tt.want {
				t.Errorf("%s over %s: %s, want %s", tt.name, network, got, tt.want)
			}
		}
	}
	web, db := n.connect(front, "udp"), n.connect(back, "tcp")
	n.change(names.Update{Index: 2, Services: []names.Service{service("f", "web", "10.1.0.3")}, GoneServices: []names.Key{{Network: "b", Name: "db"}}})
	if got, want := n.query(web, "web."), "NOERROR 10.1.0.3"; got != want {
		t.Errorf("after the change: %s, want %s", got, want)
	}
	if got, want := n.query(db, "db."), "REFUSED"; got != want {
		t.Errorf("after db was removed: %s, want %s", got, want)
	}
}

// TestTaskRunsOwnDNSServer checks that a task can serve DNS on all addresses, before or after the
// resolver starts, and can use its own server as upstream.
func TestTaskRunsOwnDNSServer(t *testing.T) {
	n := newNode(t)
	early, late := n.netns("early"), n.netns("late")
	n.server(early, "0.0.0.0:53", "192.0.2.1")
	n.resolver()
	n.change(names.Update{
		Whole: true, Index: 1, Networks: []names.Network{{ID: "f"}}, Services: []names.Service{service("f", "web", "10.1.0.2")},
		Clients: []names.Client{
			{ID: "early", Netns: early, Networks: []string{"f"}, Upstreams: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:53")}},
			{ID: "late", Netns: late, Networks: []string{"f"}, Upstreams: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:53")}},
		},
	})
	n.server(late, "0.0.0.0:53", "192.0.2.2")
	for netns, own := range map[string]string{early: "NOERROR 192.0.2.1", late: "NOERROR 192.0.2.2"} {
		for _, network := range []string{"udp", "tcp"} {
			conn := n.connect(netns, network)
			if got, want := n.query(conn, "web."), "NOERROR 10.1.0.2"; got != want {
				t.Errorf("web over %s: %s, want %s", network, got, want)
			}
			if got := n.query(conn, "example.com."); got != own {
				t.Errorf("the task's own server over %s: %s, want %s", network, got, own)
			}
		}
	}
}

// TestDeletedNamespaceIsReleased checks that the resolver releases a deleted namespace, even without a daemon. With a
// daemon, the resolver must also serve the recreated namespace.
func TestDeletedNamespaceIsReleased(t *testing.T) {
	for name, daemon := range map[string]bool{"told": true, "without a daemon": false} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.resolver()
			front, back := addTwoTasks(n)
			tcp := n.connect(back, "tcp")
			n.query(tcp, "db.")
			n.link(front, back)
			if daemon {
				n.change(names.Update{Index: 2, GoneClients: []string{"back"}})
			} else {
				n.stop()
			}
			_ = tcp.Close() // an open socket would keep the namespace alive
			if err := namespace.Delete(back); err != nil {
				t.Fatal(err)
			}
			eventually(t, "the namespace to be released", func() bool { return !n.linked(front) })
			if !daemon {
				return
			}
			n.netns("back")
			n.change(names.Update{Index: 3, Clients: []names.Client{{ID: "back", Netns: back, Networks: []string{"b"}}}})
			if got, want := n.query(n.connect(back, "udp"), "db."), "NOERROR 10.2.0.2"; got != want {
				t.Errorf("in the new namespace: %s, want %s", got, want)
			}
		})
	}
}

// TestNamespaceIsReplaced checks that the resolver detects a new namespace at the same path automatically. Until the
// new namespace exists, the resolver must report to the daemon that the namespace is missing.
func TestNamespaceIsReplaced(t *testing.T) {
	n := newNode(t)
	n.resolver()
	front, _ := addTwoTasks(n)
	if err := namespace.Delete(front); err != nil {
		t.Fatal(err)
	}
	n.waitForReport("an error condition", func(_ uint64, problems map[string]string) bool { return problems["front"] != "" })
	n.netns("front")
	n.waitForReport("the condition to clear", func(_ uint64, problems map[string]string) bool { return len(problems) == 0 })
	if got, want := n.query(n.connect(front, "udp"), "web."), "NOERROR 10.1.0.2"; got != want {
		t.Errorf("in the new namespace: %s, want %s", got, want)
	}
}

// TestChangesReachNextResolver changes the table while no resolver is running. The next resolver must receive the
// changes.
func TestChangesReachNextResolver(t *testing.T) {
	n := newNode(t)
	cmd := n.resolver()
	front, _ := addTwoTasks(n)
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	for i := range uint64(2 * maxQueuedUpdates) {
		u := names.Update{Index: 2 + i, Services: []names.Service{service("f", "web", "10.1.0.3")}}
		if err := n.feed.Change(&u); err != nil {
			t.Fatal(err)
		}
	}
	n.resolver()
	n.waitForReport("the newest index", func(index uint64, _ map[string]string) bool { return index == 2*maxQueuedUpdates+1 })
	if got, want := n.query(n.connect(front, "udp"), "web."), "NOERROR 10.1.0.3"; got != want {
		t.Errorf("after the restart: %s, want %s", got, want)
	}
}

// TestDaemonRestarts checks that names resolve while no daemon runs, and that the next daemon's
// names are applied.
func TestDaemonRestarts(t *testing.T) {
	n := newNode(t)
	n.resolver()
	front, _ := addTwoTasks(n)
	n.stop()
	conn := n.connect(front, "udp")
	if got, want := n.query(conn, "web."), "NOERROR 10.1.0.2"; got != want {
		t.Errorf("without a daemon: %s, want %s", got, want)
	}
	n.index = 0
	n.daemon()
	n.change(names.Update{
		Whole: true, Index: 1, Networks: []names.Network{{ID: "f"}}, Services: []names.Service{service("f", "web", "10.1.0.4")},
		Clients: []names.Client{{ID: "front", Netns: front, Networks: []string{"f"}}},
	})
	start := time.Now()
	if got, want := n.query(conn, "web."), "NOERROR 10.1.0.4"; got != want || time.Since(start) > time.Second {
		t.Errorf("with the next daemon: %s after %s, want %s", got, time.Since(start), want)
	}
}

// TestNewDaemonKeepsResolverTable checks that a newly started daemon does not clear the resolver's table.
func TestNewDaemonKeepsResolverTable(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	f := NewFeed(FeedConfig{Socket: socket})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	_ = l.SetDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := l.Accept(); err == nil {
		t.Fatal("the feed connected before it had any names")
	}
	if err := f.Change(&names.Update{Whole: true, Index: 7}); err != nil {
		t.Fatal(err)
	}
	_ = l.SetDeadline(time.Now().Add(10 * time.Second))
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var u names.Update
	if err := errors.Join(write(conn, hello{Format: Format, Pid: 1, Keeps: true}), read(conn, &u)); err != nil || !u.Whole || u.Index != 7 {
		t.Errorf("told %+v, %v", u, err)
	}
}

// TestProbe checks that the probe reports why tasks cannot resolve names, and which component is at
// fault.
func TestProbe(t *testing.T) {
	n := newNode(t)
	task := n.netns("task")
	expect := func(stage, want string) {
		t.Helper()
		eventually(t, stage+": the probe to report: "+want, func() bool {
			lines := strings.Join(n.feed.Probe(t.Context()), "\n")
			return want == "" && lines == "" || want != "" && strings.Contains(lines, want)
		})
	}
	expect("nothing to look up", "")
	host := names.Host{Name: "host.muster.internal", Addrs: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
	if err := n.feed.Change(&names.Update{Whole: true, Index: 1, Clients: []names.Client{{ID: "task", Netns: task, Hosts: []names.Host{host}}}}); err != nil {
		t.Fatal(err)
	}
	expect("no resolver", "is not running")
	cmd := n.resolver()
	expect("all well", "")
	if err := n.feed.Trouble(t.Context()); err != nil {
		t.Errorf("Trouble = %v, want nil", err)
	}
	if got := n.query(n.connect(task, "udp"), "example.com."); got != "SERVFAIL" {
		t.Errorf("without a server: %s", got)
	}
	expect("one failed lookup, which is not an outage yet", "")
	if err := n.feed.Trouble(t.Context()); err != nil {
		t.Errorf("a dead upstream server was reported as a node condition: %v", err)
	}
	_ = cmd.Process.Signal(syscall.SIGSTOP)
	eventually(t, "a hung resolver to be reported", func() bool { // SIGSTOP may not have taken effect yet
		err := n.feed.Trouble(t.Context())
		return err != nil && strings.Contains(err.Error(), "does not respond in task task")
	})
	_ = cmd.Process.Signal(syscall.SIGCONT)
}

// TestQueriesWaitForFirstTable sends queries before the table is loaded. They must be answered once the table has
// arrived.
func TestQueriesWaitForFirstTable(t *testing.T) {
	n := newNode(t)
	n.stop() // the test acts as the daemon
	n.resolver()
	task := n.netns("task")
	var daemon net.Conn
	eventually(t, "the resolver", func() bool {
		daemon, _ = net.Dial("unix", n.socket())
		return daemon != nil
	})
	defer daemon.Close()
	var h hello
	if err := read(daemon, &h); err != nil || h.Format != Format {
		t.Fatalf("greeted with %v, %v", h, err)
	}
	full := cluster(partSize+1, names.Client{ID: "task", Netns: task})
	all := splitUpdate(full)
	if len(all) != 3 || !all[0].More || !all[1].More || all[2].More {
		t.Fatalf("%d parts", len(all))
	}
	if err := errors.Join(write(daemon, all[0]), write(daemon, all[1])); err != nil {
		t.Fatal(err)
	}
	var tcp net.Conn
	eventually(t, "the task's listener", func() bool {
		tcp, _ = dial(t.Context(), task, "tcp", "127.0.0.11:53")
		return tcp != nil
	})
	defer tcp.Close()
	udp := n.connect(task, "udp")
	early := new(dns.Msg)
	early.SetQuestion(fmt.Sprintf("svc%d.", partSize), dns.TypeA)
	if err := udp.WriteMsg(early); err != nil {
		t.Fatal(err)
	}
	_ = udp.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if m, err := udp.ReadMsg(); err == nil {
		t.Fatalf("got a response from an incomplete table: %v", m)
	}
	if err := write(daemon, all[2]); err != nil {
		t.Fatal(err)
	}
	_ = udp.SetReadDeadline(time.Now().Add(5 * time.Second))
	if m, err := udp.ReadMsg(); err != nil || m.Id != early.Id || len(m.Answer) != 1 {
		t.Errorf("answered %v, %v", m, err)
	}
	var a status
	if err := read(daemon, &a); err != nil || a.Updates != 1 || a.Index != 1 {
		t.Errorf("the daemon received %+v, %v", a, err)
	}
}
