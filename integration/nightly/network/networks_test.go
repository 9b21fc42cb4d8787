package network

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestNetworks calls the VIPs of the service web from the tasks of three services: web itself, a service in
// the same network, and a service in another network. The tasks run on both nodes.
func TestNetworks(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first := c.Nodes[0]
	c.Load(pack.Nginx("nginx:latest"), first)
	first.MustMuster("network", "create", "--ipv6", "front")
	first.MustMuster("network", "create", "--internal", "back")
	// create returns the network namespaces of the service's two tasks.
	create := func(name, network string) (tasks []*nodes.Namespace) {
		t.Helper()
		before := c.PIDs("nginx: master")
		first.MustMuster("service", "create", "-q", "--name", name, "--replicas", "2", "--network", network, "nginx:latest")
		c.AwaitRunning(name, 2)
		for node, pids := range c.PIDs("nginx: master") {
			for _, pid := range pids {
				if !slices.Contains(before[node], pid) {
					tasks = append(tasks, nodes.NamespaceOf(pid))
				}
			}
		}
		if len(tasks) != 2 {
			t.Fatalf("service %s has %d processes, want 2", name, len(tasks))
		}
		return tasks
	}
	web, app, db := create("web", "front"), create("app", "front"), create("db", "back")
	var vips []string
	for s := range strings.FieldsSeq(first.MustMuster("service", "inspect", "-f", "{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}", "web")) {
		vips = append(vips, net.JoinHostPort(netip.MustParsePrefix(s).Addr().String(), "80"))
	}
	if len(vips) != 2 {
		t.Fatalf("web has the addresses %v, want one IPv4 and one IPv6 address", vips)
	}
	for _, at := range vips {
		url := fmt.Sprintf("http://%s/whoami", at)
		for _, from := range slices.Concat(web, app) {
			c.Eventually(url+" to return responses from both tasks", fleet.Converge, func() error {
				responses, err := fleet.Ask(from, url, 4)
				if err == nil && fleet.Replicas(responses) != 2 {
					err = fmt.Errorf("got responses %v, want both replicas", responses)
				}
				return err
			})
		}
		for _, from := range db {
			if responses, err := fleet.Ask(from, url, 1); err == nil {
				t.Errorf("%s is reachable from another network: %v", url, responses)
			}
		}
	}
	outside := net.JoinHostPort(c.Clients[0].Addr.String(), "80")
	if _, err := db[0].Get("http://" + outside); err == nil || !strings.Contains(err.Error(), "no route to host") {
		t.Errorf("external request from an internal network: %v, want no route to host", err)
	}
	if _, err := app[0].Get("http://" + outside); err == nil || !strings.Contains(err.Error(), "refused") {
		t.Errorf("external request to a closed port from a non-internal network: %v, want connection refused", err)
	}
}
