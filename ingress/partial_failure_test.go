package ingress

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/muster/muster/ingress/internal/reserved"
)

// TestAddressFamiliesFailIndependently checks that when the kernel rejects one address family, every change is still
// applied to the other family. Once the kernel accepts the first family again, everything is applied.
func TestAddressFamiliesFailIndependently(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	l.publish(8001, l.task(1, "a"))
	l.apply()
	release := l.takeTable(0, "ip6 muster")
	l.publish(8002, l.task(1, "b"))
	l.applyNode(1, false)
	plane := l.nodes[0].plane
	want := l.want(0)
	want.Index = 9
	plane.Set(want)
	for range 2 {
		if err := plane.apply(t.Context(), true); err == nil || plane.Index() == 9 {
			t.Errorf("apply while another process owns the IPv6 table = %v, want an error and no acknowledgement", err)
		}
	}
	if got := l.get(l.client, "tcp", "10.77.0.101:8002"); !strings.HasPrefix(got, "b saw") {
		t.Errorf("over IPv4: %q", got)
	}
	release()
	if err := plane.apply(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	if got := l.get(l.client, "tcp", "[fd77::101]:8002"); !strings.HasPrefix(got, "b saw") {
		t.Errorf("over IPv6, after the table was released: %q", got)
	}
}

// takeTable makes another process the exclusive owner of a node's table.
func (l *lab) takeTable(i int, table string) (release func()) {
	l.t.Helper()
	netns := l.nodes[i].netns
	cmd := nsenter(netns, "nft", "-i")
	orders, err := cmd.StdinPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	responses, err := cmd.StdoutPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	fmt.Fprintf(orders, "delete table %[1]s\nadd table %[1]s { flags owner; }\nlist table %[1]s\n", table)
	for lines := bufio.NewScanner(responses); lines.Scan() && !strings.Contains(lines.Text(), "flags owner"); {
	}
	return func() { // the table is deleted with its owner
		orders.Close()
		io.Copy(io.Discard, responses) //nolint:errcheck // reads until the process exits
		if err := cmd.Wait(); err != nil {
			l.t.Error(err)
		}
	}
}

// TestTasksFailIndependently has a task break its own network. The other tasks must not be blocked.
func TestTasksFailIndependently(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	spoilt, well := l.task(0, "spoilt"), l.task(0, "well")
	l.publish(8001, spoilt)
	l.apply()
	for _, harm := range []string{"link del eth0", "link add eth0 type bridge"} {
		l.in(l.nodes[0].plane.cfg.netns("spoilt"), "sh", "-c", "ip "+harm)
	}
	l.publish(8002, well)
	want := l.want(0)
	want.Index = 7
	plane := l.nodes[0].plane
	plane.Set(want)
	if err := plane.apply(t.Context(), true); err == nil || !strings.Contains(err.Error(), "spoilt") {
		t.Errorf("apply with a task that cannot be attached: %v", err)
	}
	if plane.Index() != 7 {
		t.Errorf("index %d is acknowledged, want 7", plane.Index())
	}
	if got := l.get(l.client, "tcp", "10.77.0.101:8002"); !strings.HasPrefix(got, "well saw") {
		t.Errorf("the other task: %q", got)
	}
}

// TestTaskWithoutIPv6KeepsIPv4 checks that a task that disables IPv6 keeps IPv4.
func TestTaskWithoutIPv6KeepsIPv4(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.apply()
	l.in(l.nodes[0].plane.cfg.netns("a"), "sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=1")
	l.ip(l.nodes[0].netns, "link del %s", reserved.TaskLink("a"))
	l.nodes[0].plane.Set(l.want(0))
	if err := l.nodes[0].plane.apply(t.Context(), true); err == nil {
		t.Error("apply succeeded although the task's address cannot be assigned")
	}
	if got := l.get(l.client, "tcp", "10.77.0.101:8001"); !strings.HasPrefix(got, "a saw") {
		t.Errorf("over IPv4: %q", got)
	}
}

// TestSmallMTU covers devices below the minimum IPv6 MTU of 1280, on which the kernel disables
// IPv6.
func TestSmallMTU(t *testing.T) {
	for _, mtu := range []int{1329, 1330} { // VXLAN overhead is 50 bytes
		t.Run(fmt.Sprint(mtu), func(t *testing.T) {
			l := newLab(t, 2, false)
			for _, n := range l.nodes {
				l.ip(n.netns, "link set e0 mtu %d", mtu)
			}
			l.apply()
			l.publish(8001, l.task(0, "a"))
			l.publish(8002, l.task(1, "b"))
			l.apply()
			for addr, want := range map[string]string{"10.77.0.101:8001": "a saw", "10.77.0.101:8002": "b saw"} {
				if got := l.get(l.client, "tcp", addr); !strings.HasPrefix(got, want) {
					t.Errorf("%s: %q", addr, got)
				}
			}
			if got := l.get(l.client, "tcp", "[fd77::101]:8002"); strings.HasPrefix(got, "b saw") != (mtu == 1330) {
				t.Errorf("over IPv6: %q", got)
			}
			if lines := l.diff(0); len(lines) > 0 {
				t.Errorf("%q", lines)
			}
		})
	}
}
