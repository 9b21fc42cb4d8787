package suspicion

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// Change changes the services during a fault. It needs a leader, so the victim cannot be the only manager.
type Change struct {
	name string
	// services are the services whose replicas change.
	services []string
	// apply makes the change.
	apply func(t *testing.T, c *Cluster)
	// created has the services that apply creates.
	created []service
}

// The changes.
var (
	// Update replaces all published replicas with a new version.
	Update = Change{name: "update", services: []string{single, everywhere, elsewhere}, apply: func(_ *testing.T, c *Cluster) {
		for _, name := range []string{single, everywhere, elsewhere} {
			c.manager.MustMuster("service", "update", "--detach", "--env-add", "VERSION="+newVersion, name)
			c.service(name).version = newVersion
		}
	}}
	// ScaleDown removes replicas from the other nodes.
	ScaleDown = Change{name: "scale-down", services: []string{everywhere, elsewhere}, apply: func(_ *testing.T, c *Cluster) {
		for name, replicas := range map[string]int{everywhere: 2, elsewhere: 1} {
			c.manager.MustMuster("service", "scale", "--detach", name+"="+strconv.Itoa(replicas))
			c.service(name).replicas = replicas
		}
	}}
	// Crash kills one of the two replicas of the service that has none on the victim.
	Crash = Change{name: "crash", services: []string{elsewhere}, apply: crash}
	// ReuseAddresses removes a service, and creates another whose tasks may get its addresses. It needs
	// [Layout.SmallSubnets] and a fault of 60 s.
	ReuseAddresses = Change{name: "reused-addresses", apply: reuseAddresses, created: []service{newcomerService}}
)

var newcomerService = service{name: newcomer, replicas: 8, port: 8084, version: oldVersion}

func crash(t *testing.T, c *Cluster) {
	t.Helper()
	for _, pids := range c.processes(elsewhere) {
		if err := unix.Kill(pids[0], unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("%s has no process", elsewhere)
}

// reuseAddresses creates the new service repeatedly, because the allocator uses all other addresses before a freed one.
// A cluster may withhold the freed addresses while the victim is down, so a row without a reuse passes too.
func reuseAddresses(t *testing.T, c *Cluster) {
	t.Helper()
	freed := c.addresses(elsewhere)
	c.remove(elsewhere)
	for deadline := time.Now().Add(35 * time.Second); ; c.remove(newcomer) {
		nodes.Eventually(t, "the previous tasks to stop", fleet.Converge, func() error { return c.checkProcesses(newcomer, 0) })
		c.create(newcomerService)
		time.Sleep(3 * time.Second) // the tasks start, and the clients send requests through the victim
		reused := slices.DeleteFunc(c.addresses(newcomer), func(a address) bool { return !slices.Contains(freed, a) })
		if countSubnets(reused) == countSubnets(freed) || time.Now().After(deadline) {
			t.Logf("%s had the addresses %v, and %s has reused %v", elsewhere, freed, newcomer, reused)
			return
		}
	}
}

// address is a task's address on its node.
type address struct{ node, ip, subnet string }

func (a address) String() string { return a.ip + " on " + a.node }

func countSubnets(addrs []address) int {
	subnets := make(map[string]bool)
	for _, a := range addrs {
		subnets[a.subnet] = true
	}
	return len(subnets)
}

// addresses returns the addresses that a service's tasks have in the small subnets.
func (c *Cluster) addresses(name string) (all []address) {
	for node, pids := range c.processes(name) {
		for _, pid := range pids {
			var addrs []net.Addr
			_ = nodes.NamespaceOf(pid).Do(func() (err error) { // a task that has exited has no addresses
				addrs, err = net.InterfaceAddrs()
				return err
			})
			for _, a := range addrs {
				ip := netip.MustParsePrefix(a.String()).Addr()
				for _, subnet := range []string{smallIngressSubnet, smallAppSubnet} {
					if netip.MustParsePrefix(subnet).Contains(ip) {
						all = append(all, address{node, ip.String(), subnet})
					}
				}
			}
		}
	}
	return all
}
