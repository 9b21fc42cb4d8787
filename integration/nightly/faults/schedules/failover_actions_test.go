package schedules

import (
	"slices"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/worker/executor"
)

const (
	// beyondLease is long enough for a lease to expire, and for the client to detect that.
	beyondLease = 2 * leaseTime
	// takeoverTime allows for the detection of a fault, the setting, an election, and the last lease.
	takeoverTime = 4 * leaseTime
)

// siteAction is a fault or planned work. Its effect may last until the repair.
type siteAction struct {
	name string
	do   func(*site)
}

// removal must be the last action in a cluster, because the database has no standby afterwards.
var removal = siteAction{"remove the lost node", (*site).removeLostNode}

// siteActions returns every action except removal.
func siteActions() []siteAction {
	all := []siteAction{
		{"break the link to the leader", (*site).breakLink},
		{"kill the disk", (*site).killDisk},
		{"power off after a backup", (*site).powerOffAfterBackup},
		{"power off with replicas", (*site).powerOffWithReplicas},
		{"stop a manager without the standby", (*site).stopManagerWithoutStandby},
	}
	onEachNode := func(name string, do func(*site, *cluster.Node)) {
		all = append(all,
			siteAction{name + " source", func(s *site) { do(s, s.home) }},
			siteAction{name + " standby", func(s *site) { do(s, s.standby) }},
			siteAction{name + " leader", func(s *site) { do(s, s.Leader()) }},
			siteAction{name + " bystander", func(s *site) { do(s, pickWhere(s.rand, s.nodes, s.isBystander)) }},
		)
	}
	onEachNode("restart", func(s *site, n *cluster.Node) { s.stopDaemon(n, upTo(s.rand, leaseTime)) })
	onEachNode("stop", func(s *site, n *cluster.Node) { s.stopDaemon(n, beyondLease+upTo(s.rand, maxStandbyAge)) })
	onEachNode("reboot", (*site).shutDown)
	onEachNode("drain", (*site).drain)
	onEachNode("power off", func(s *site, n *cluster.Node) { s.lose(n, s.PowerOff) })
	onEachNode("isolate", (*site).isolate)
	return all
}

func (s *site) isBystander(n *cluster.Node) bool { return n != s.home && n != s.standby }

// runWithout waits while a node is out of service. The standby must take over from it, if that was promised.
func (s *site) runWithout(n *cluster.Node) {
	if n != s.home || !s.promised {
		time.Sleep(beyondLease)
		return
	}
	s.await(takeoverTime, "the standby to take over", func() bool { return s.client.server() == s.standby })
}

func (s *site) stopDaemon(n *cluster.Node, d time.Duration) {
	s.notef("%s$ systemctl stop muster; sleep %s", n.Name, d)
	s.StopGracefully(n)
	time.Sleep(d)
}

func (s *site) shutDown(n *cluster.Node) {
	s.notef("%s$ systemctl poweroff", n.Name)
	if err := n.ShutDown(time.Minute); err != nil {
		s.notef("%v", err)
	}
	s.runWithout(n)
}

func (s *site) drain(n *cluster.Node) {
	s.must("node update --availability drain %s", n.Name)
	s.runWithout(n)
	s.must("node update --availability active %s", n.Name)
}

// lose applies an unplanned fault that separates a node from all others.
func (s *site) lose(n *cluster.Node, apply func(*cluster.Node)) {
	if s.promised {
		isOnlyGrantor := n == s.standby && s.holdsQuorum(n)
		s.client.allow(exceptions{outage: n == s.home || isOnlyGrantor, loss: n == s.home})
	}
	s.notef("%s is lost", n.Name)
	apply(n)
	s.runWithout(n)
}

func (s *site) isolate(n *cluster.Node) {
	// The only manager keeps its quorum, so it cannot distinguish its own isolation from the source's.
	if s.layout.managers == 1 && n == s.standby && s.holdsQuorum(n) {
		s.lose(s.home, func(*cluster.Node) { s.Isolate(n) })
		return
	}
	s.lose(n, s.Isolate)
}

// breakLink separates the database's node from the leader only. The volume may or may not fail over.
func (s *site) breakLink() {
	leader := s.Leader()
	if leader == s.home {
		return
	}
	if s.promised && leader == s.standby {
		s.client.allow(exceptions{outage: true, loss: true})
	}
	cut(s.home, leader)
	cut(leader, s.home)
	time.Sleep(takeoverTime)
}

// killDisk ends with a power cycle, as the repair of a disk does.
func (s *site) killDisk() {
	// The daemon keeps its vote, so the volume may fail over even if the quorum depends on its node.
	s.client.allow(exceptions{loss: true})
	s.lose(s.home, func(n *cluster.Node) {
		n.Faults.Set(func(c *cluster.Condition) { c.DiskDead = true })
		for _, id := range n.Runtime.Running() {
			n.Runtime.End(id, executor.Exit{Code: 1})
		}
	})
	s.PowerOff(s.home)
}

func (s *site) powerOffAfterBackup() {
	s.must("volume backups create data")
	s.lose(s.home, s.PowerOff)
}

// powerOffWithReplicas also loses a stateless replica, which competes with the database for the standby's node.
func (s *site) powerOffWithReplicas() {
	if !s.promised {
		return
	}
	for _, n := range []*cluster.Node{s.home, s.standby} {
		s.must("node update --label-add web=true %s", n.Name)
	}
	s.must("service create -q --name web --replicas 2 --constraint node.labels.web==true --reserve-memory %s nginx",
		reservation)
	s.awaitProtection()
	s.lose(s.home, s.PowerOff)
	s.must("service rm web")
}

// stopManagerWithoutStandby stops a manager while the leader is the only grantor. That may cost the quorum.
func (s *site) stopManagerWithoutStandby() {
	s.lose(s.standby, s.PowerOff)
	s.stopDaemon(pickWhere(s.rand, s.Managers(), s.isBystander), beyondLease)
}

// removeLostNode removes the database's node before the failover is due.
func (s *site) removeLostNode() {
	if !s.promised || slices.Contains(s.Managers(), s.home) {
		return
	}
	s.lose(s.home, func(n *cluster.Node) {
		s.PowerOff(n)
		time.Sleep(nodeDownDelay)
		s.must("node rm --force %s", n.Name)
	})
	s.nodes = slices.DeleteFunc(s.nodes, func(n *cluster.Node) bool { return n == s.home })
}
