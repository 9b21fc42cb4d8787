package nodes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
)

// stalledUpgrade is a cluster in state format 6 with three managers. Its network "small" has 13 addresses, and its node w2
// is down. The service "old" was removed since then.
type stalledUpgrade struct {
	*cluster.Cluster
	ctx context.Context
	// listed are the addresses of "old", which w2 still has in its tables.
	listed []string
}

func withStalledUpgrade(t *testing.T, f func(u stalledUpgrade)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		u := stalledUpgrade{Cluster: c, ctx: ctx}
		m1, w2 := c.Nodes["m1"], c.Nodes["w2"]
		c.StopGracefully(m1)
		cluster.FoundedWithFormat(m1, format.Sixth)
		c.Restart(m1)
		c.Leader()
		for _, name := range []string{"i1", "i2"} {
			join := scenario.WorkerJoinRequest(c)
			join.Token = c.Tokens.Manager
			if err := c.Nodes[name].Join(ctx, join); err != nil {
				c.T().Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		u.run("network create --subnet 10.251.0.0/28 small")
		u.listed = u.create("old", 2)
		c.Isolate(w2)
		c.Within(10*time.Second, "w2 to be down", func() bool { return lifecycle.Down(scenario.NodeIn(c.State(), w2)) })
		u.remove("old")
		f(u)
	})
}

func (u stalledUpgrade) run(line string) { scenario.RunOnM1(u.ctx, u.Cluster, line) }

// create returns the VIP and the task addresses that a new service gets in the small network.
func (u stalledUpgrade) create(name string, replicas int) []string {
	u.T().Helper()
	u.run(fmt.Sprintf("service create -q --name %s --replicas %d --network small --constraint node.hostname==w1 app:1", name, replicas))
	addrs := network.Addresses(u.Service(name).GetVirtual())
	for _, t := range u.Serving(name) {
		addrs = append(addrs, network.Addresses(network.Own(t.GetAttachments()))...)
	}
	if len(addrs) != replicas+1 {
		u.T().Fatalf("%s has the addresses %q", name, addrs)
	}
	return addrs
}

func (u stalledUpgrade) remove(name string) {
	u.run("service rm " + name)
	time.Sleep(time.Minute)
}

// reused creates and removes services until the allocation of VIPs and of task addresses has wrapped around. It returns
// the listed addresses that they have had.
func (u stalledUpgrade) reused() (addrs []string) {
	u.T().Helper()
	for range 14 {
		addrs = append(addrs, u.create("new", 2)...)
		u.remove("new")
	}
	return slices.DeleteFunc(addrs, func(a string) bool { return !slices.Contains(u.listed, a) })
}

func TestAddressesOfADownNodeAreNotReusedDuringAnUpgrade(t *testing.T) {
	withStalledUpgrade(t, func(u stalledUpgrade) {
		if addrs := u.reused(); len(addrs) > 0 {
			u.T().Errorf("new services have had %q", addrs)
		}
		u.TransferLeadership(u.ctx)
		if addrs := u.reused(); len(addrs) > 0 {
			u.T().Errorf("under the next leader, new services have had %q", addrs)
		}
		audit := u.Nodes["m1"].Muster(u.ctx, "audit", "--format", "{{.Method}}").Out
		if n := strings.Count(audit, "CreateService"); n != 29 {
			u.T().Errorf("the audit log has %d creations of a service, want 29", n)
		}
	})
}

func TestQuarantinedAddressesAreUsedLast(t *testing.T) {
	withStalledUpgrade(t, func(u stalledUpgrade) {
		start := time.Now()
		first := u.create("first", 9)
		if slices.ContainsFunc(first, func(a string) bool { return slices.Contains(u.listed, a) }) {
			u.T().Errorf("the first 10 addresses %q include one of %q", first, u.listed)
		}
		u.create("last", 2)
		if took := time.Since(start); took > 15*time.Second {
			u.T().Errorf("filling the network took %v", took)
		}
	})
}

func TestQuarantineEnds(t *testing.T) {
	for name, end := range map[string]func(stalledUpgrade){
		"return":  func(u stalledUpgrade) { u.Heal() },
		"removal": func(u stalledUpgrade) { u.run("node rm --force w2") },
	} {
		t.Run(name, func(t *testing.T) {
			withStalledUpgrade(t, func(u stalledUpgrade) {
				end(u)
				time.Sleep(time.Minute)
				if len(u.reused()) == 0 {
					u.T().Errorf("%q are still not reused", u.listed)
				}
			})
		})
	}
}
