package network

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestEncryptedNetworkOnRealNodes sends requests between tasks on different nodes over an encrypted network. Calls
// succeed, even after WireGuard is killed and while the daemon is down, and no plain text appears on the wire.
func TestEncryptedNetworkOnRealNodes(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, second := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Nginx("nginx:latest"), first)
	first.MustMuster("network", "create", "--opt", "encrypted", "safe")
	first.MustMuster("network", "create", "open")
	for _, network := range []string{"safe", "open"} {
		first.MustMuster("service", "create", "-q", "--name", network, "--replicas", "2", "--network", network, "nginx:latest")
		c.AwaitRunning(network, 2)
	}
	url := func(network string) string {
		addr, _, _ := strings.Cut(first.MustMuster("service", "inspect", "-f", "{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}", network), "/")
		return "http://" + net.JoinHostPort(addr, "80") + "/whoami"
	}
	var task *nodes.Namespace // a task in the network "safe", on the first node
	c.Eventually("a task on the first node to reach the service in its network", fleet.Converge, func() error {
		for _, pid := range c.PIDs("nginx: master")[first.Name] {
			ns := nodes.NamespaceOf(pid)
			if _, err := fleet.Ask(ns, url("safe"), 1); err == nil {
				task = ns
				return nil
			}
		}
		return errors.New("no task reaches the service")
	})
	// The function "both" checks that the two tasks respond. One of them is on the other node.
	both := func(from *nodes.Namespace, url string) error {
		responses, err := fleet.Ask(from, url, 4)
		if err == nil && fleet.Replicas(responses) != 2 {
			err = fmt.Errorf("got responses %v, want both replicas", responses)
		}
		return err
	}
	wire := sniff(t, first)
	c.Eventually("both tasks to respond", fleet.Converge, func() error { return both(task, url("safe")) })
	if bytes.Contains(wire(), []byte("HTTP/1.1")) {
		t.Error("requests on the encrypted network are visible in plaintext between the nodes")
	}
	for _, pid := range c.PIDs("nginx: master")[first.Name] {
		_ = both(nodes.NamespaceOf(pid), url("open"))
	}
	if !bytes.Contains(wire(), []byte("HTTP/1.1")) {
		t.Error("requests on the unencrypted network are not visible between the nodes, want plaintext")
	}

	second.KillDaemon()
	if err := both(task, url("safe")); err != nil {
		t.Errorf("without a daemon: %v", err)
	}
	second.Start()
	c.AwaitReady(2)
	p, err := second.Process("muster", "wireguard")
	if err != nil {
		t.Skipf("no userspace WireGuard process; the kernel probably has WireGuard: %v", err)
	}
	if err := unix.Kill(p.PID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	killed := time.Now()
	c.Eventually("both tasks to respond again", 10*time.Second, func() error { return both(task, url("safe")) })
	t.Logf("both tasks responded %s after muster wireguard was killed", time.Since(killed).Round(time.Millisecond))
	for _, n := range c.Nodes {
		c.Eventually("node doctor to report no problems", 10*time.Second, func() error {
			if out := n.MustMuster("node", "doctor"); !strings.Contains(out, "No problems found.") {
				return errors.New(out)
			}
			return nil
		})
	}
}

// sniff returns a function that returns the traffic captured on the node's link since its last
// call.
func sniff(t *testing.T, n *nodes.Node) func() []byte {
	t.Helper()
	const all = unix.ETH_P_ALL<<8&0xff00 | unix.ETH_P_ALL>>8 // in network order
	var fd int
	err := n.Do(func() error {
		devices, err := net.Interfaces()
		if err != nil {
			return err
		}
		for _, dev := range devices {
			addrs, _ := dev.Addrs()
			if !strings.Contains(fmt.Sprint(addrs), n.Addr.String()+"/") {
				continue
			}
			if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, all); err != nil {
				return err
			}
			return errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20),
				unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: dev.Index}))
		}
		return fmt.Errorf("no interface has the address %s", n.Addr)
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	buf := make([]byte, 1<<16)
	return func() (seen []byte) {
		for {
			size, _, err := unix.Recvfrom(fd, buf, 0)
			if err != nil {
				return seen
			}
			seen = append(seen, buf[:size]...)
		}
	}
}
