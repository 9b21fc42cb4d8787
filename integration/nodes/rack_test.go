package nodes

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// httpd starts a rack whose nodes run a web server that serves the node's name.
func httpd(t *testing.T, n int) *Rack {
	t.Helper()
	r := Build(t, Config{
		Nodes: n,
		Command: func(n *Node) []string {
			return []string{"busybox", "httpd", "-f", "-p", "80", "-h", n.StateDir()}
		},
		Ready: func(n *Node) error {
			_, err := n.Get("http://127.0.0.1/name")
			return err
		},
	})
	for _, n := range r.Nodes {
		if err := os.WriteFile(filepath.Join(n.StateDir(), "name"), []byte(n.Name+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r.Start()
	return r
}

// reaches requests n's web server from a namespace. It returns an error unless the response is n's name.
func reaches(from *Namespace, n *Node) error {
	for _, host := range []string{n.Addr.String(), "[" + n.Addr6.String() + "]"} {
		got, err := from.Get("http://" + host + "/name")
		if err != nil {
			return err
		}
		if got != n.Name {
			return fmt.Errorf("%s returned %q, want its own name", n.Name, got)
		}
	}
	return nil
}

// expectTimeout fails the test unless connecting from a namespace to n times out.
func expectTimeout(t *testing.T, from *Namespace, n *Node) {
	t.Helper()
	err := from.Do(func() error {
		conn, err := net.DialTimeout("tcp", net.JoinHostPort(n.Addr.String(), "80"), 300*time.Millisecond)
		if err == nil {
			conn.Close()
		}
		return err
	})
	if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() {
		t.Errorf("connect to %s: %v, want a timeout", n.Name, err)
	}
}

func TestNodesReachEachOther(t *testing.T) {
	r := httpd(t, 2)
	for _, n := range r.Nodes {
		for _, from := range []*Namespace{&r.Nodes[0].Namespace, &r.Nodes[1].Namespace, &r.Clients[0].Namespace} {
			if err := reaches(from, n); err != nil {
				t.Errorf("from %s to %s: %v", from.Name, n.Name, err)
			}
		}
	}
	// A request from outside the rack must not reach the node. It may reach another host that has the same address.
	here := Namespace{Name: "../../proc/self/ns/net"}
	if err := reaches(&here, r.Nodes[0]); err == nil {
		t.Error("a node is reachable from outside the rack")
	}
}

func TestIsolateAndHeal(t *testing.T) {
	r := httpd(t, 2)
	n, client := r.Nodes[0], &r.Clients[0].Namespace
	n.Isolate()
	expectTimeout(t, client, n)
	if err := reaches(client, r.Nodes[1]); err != nil {
		t.Errorf("the other node is unreachable: %v", err)
	}
	n.Heal()
	r.Eventually("the node to be reachable again", 5*time.Second, func() error { return reaches(client, n) })
}

func TestSplit(t *testing.T) {
	r := httpd(t, 3)
	a, b, c := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	r.Split(a, b)
	r.Eventually("the nodes within the partition to reach each other", 5*time.Second, func() error { return reaches(&a.Namespace, b) })
	expectTimeout(t, &c.Namespace, a)
	expectTimeout(t, &r.Clients[0].Namespace, b)
	a.Heal()
	b.Heal()
	r.Eventually("the partition to heal", 5*time.Second, func() error {
		return errors.Join(reaches(&c.Namespace, a), reaches(&c.Namespace, b))
	})
}

func TestStopAndStart(t *testing.T) {
	r := httpd(t, 1)
	n := r.Nodes[0]
	awaitOnlyDaemon(n)
	n.KillDaemon()
	if left := n.Leftovers(); len(left) > 0 {
		t.Errorf("resources remain after the daemon was killed: %s", left)
	}
	n.Start()
	n.Stop()
	n.Start()
	if err := reaches(&r.Clients[0].Namespace, n); err != nil {
		t.Error(err)
	}
}

// TestKill powers off a node that has one resource of every kind.
func TestKill(t *testing.T) {
	r := httpd(t, 2)
	n, client := r.Nodes[0], &r.Clients[0].Namespace
	createResources(t, n)
	n.Kill()
	expectTimeout(t, client, n)
	if left := n.Leftovers(); len(left) > 0 {
		t.Errorf("resources remain after the node was killed: %s", left)
	}
	if err := reaches(client, r.Nodes[1]); err != nil {
		t.Errorf("the other node is unreachable: %v", err)
	}
	n.Start()
	r.Eventually("the node to be reachable again", 5*time.Second, func() error { return reaches(client, n) })
	awaitOnlyDaemon(n)
}

// awaitOnlyDaemon waits until the node has only its boot-time resources and its daemon. The web server
// also has a short-lived process for each request.
func awaitOnlyDaemon(n *Node) {
	n.rack.t.Helper()
	n.rack.Eventually("only the daemon to remain", 5*time.Second, func() error {
		if left := n.Leftovers().String(); left != "process busybox" {
			return fmt.Errorf("resources on the node:\n%s", left)
		}
		return nil
	})
}

// createResources gives n a mount, a cgroup with a process in its own namespace, a link, a route, a rule
// and nftables objects. It checks that each is listed.
func createResources(t *testing.T, n *Node) {
	t.Helper()
	script := fmt.Sprintf(`set -e
mkdir -p %[1]s/tmpfs && mount -t tmpfs muster-test %[1]s/tmpfs
for root in /sys/fs/cgroup/pids /sys/fs/cgroup; do
  if mkdir -p $root%[2]s/task 2>/dev/null; then break; fi
done
setsid unshare --net sh -c "echo \$\$ > $root%[2]s/task/cgroup.procs; exec sleep 1000" >/dev/null 2>&1 &
ip link add veth0 type veth peer name veth1
ip link set veth0 up
ip route add 192.0.2.0/24 dev veth0
ip rule add fwmark 7 table 7
nft add table ip clutter
nft add set ip clutter ports '{ type inet_service; elements = { 80, 81 }; }'
`, n.RunDir(), n.Cgroup())
	if _, err := n.Output(t.Context(), "sh", "-c", script); err != nil {
		t.Fatal(err)
	}
	n.rack.Eventually("the leftover resources to be listed", 5*time.Second, func() error {
		left := n.Leftovers().String()
		for _, want := range []string{
			"process sleep", "mount " + n.RunDir() + "/tmpfs", n.Cgroup() + "/task", "link veth0",
			"route 192.0.2.0/24 dev veth0", "rule 32765: from all fwmark 0x7 lookup 7",
			"nft table ip clutter", "nft set ip clutter ports", "nft element ip clutter ports 81",
		} {
			if !strings.Contains(left, want) {
				return fmt.Errorf("%q is not in:\n%s", want, left)
			}
		}
		return nil
	})
}
