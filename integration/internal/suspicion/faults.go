package suspicion

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// Fault is a fault of the victim.
type Fault struct {
	name   string
	effect effect
	// apply starts the fault. The returned function returns at the moment of the repair.
	apply func(t *testing.T, c *Cluster) (repair func())
}

// effect is the part of the cluster that a fault breaks. It selects the rules that apply.
type effect int

const (
	// sessionLost leaves the victim's tasks and its kernel's data path intact.
	sessionLost effect = iota
	// quorumLost is like sessionLost, but no leader remains.
	quorumLost
	// linkLost leaves the victim's tasks running, but unreachable.
	linkLost
	// linkFlaps is like linkLost, several times.
	linkFlaps
	// powerLost ends the victim's tasks.
	powerLost
)

// The faults of the table.
var (
	LinkDown = Fault{"link-down", linkLost, func(_ *testing.T, c *Cluster) func() {
		c.victim.Isolate()
		return c.victim.Heal
	}}
	ControlPortClosed = Fault{"control-port-closed", sessionLost, closeControlPort}
	Stopped           = Fault{"stopped", sessionLost, func(t *testing.T, c *Cluster) func() {
		t.Helper()
		c.victim.Stop()
		return func() { restart(t, c.victim) }
	}}
	Killed = Fault{"killed", sessionLost, func(t *testing.T, c *Cluster) func() {
		t.Helper()
		c.victim.KillDaemon()
		return func() { restart(t, c.victim) }
	}}
	Frozen = Fault{"frozen", sessionLost, freeze}
)

// The faults of single rows.
var (
	// NoQuorum kills the daemons of the victim and of a second manager. The victim must be one of three managers.
	NoQuorum = Fault{"no-quorum", quorumLost, func(t *testing.T, c *Cluster) func() {
		t.Helper()
		second := c.Nodes[1]
		c.victim.KillDaemon()
		second.KillDaemon()
		return func() { restart(t, c.victim, second) }
	}}
	// PowerLoss powers the victim off.
	PowerLoss = Fault{"power-loss", powerLost, func(t *testing.T, c *Cluster) func() {
		t.Helper()
		c.victim.Kill()
		return func() { restart(t, c.victim) }
	}}
	// Flapping takes the victim's link down for 5 s of every 10 s. Its last outage starts after 50 s.
	Flapping = Fault{"flapping", linkFlaps, flap}
)

// restart starts the daemons, and waits until they respond to commands.
func restart(t *testing.T, stopped ...*nodes.Node) {
	t.Helper()
	for _, n := range stopped {
		n.Start()
	}
	for _, n := range stopped {
		nodes.Eventually(t, "the daemon of "+n.Name+" to respond", fleet.Converge, func() error {
			if r := n.Muster("info"); r.Exit != 0 {
				return errors.New(r.Stderr)
			}
			return nil
		})
	}
}

func closeControlPort(t *testing.T, c *Cluster) (repair func()) {
	t.Helper()
	const rules = `tcp dport 2377 drop; tcp sport 2377 drop;`
	story.HostShell(t, &c.victim.Namespace, `nft 'table inet fw {
		chain in { type filter hook input priority 0; iif lo accept; `+rules+` }
		chain out { type filter hook output priority 0; oif lo accept; `+rules+` }
	}'`)
	return func() { story.HostShell(t, &c.victim.Namespace, "nft delete table inet fw") }
}

func freeze(t *testing.T, c *Cluster) (repair func()) {
	t.Helper()
	daemon := story.Try(c.victim.Process("muster", "daemon")).Must(t)
	signal := func(sig unix.Signal) {
		if err := unix.Kill(daemon.PID, sig); err != nil {
			t.Fatal(err)
		}
	}
	signal(unix.SIGSTOP)
	return func() { signal(unix.SIGCONT) }
}

// flap also checks that the victim's replica of each service has at most one successor.
func flap(t *testing.T, c *Cluster) (repair func()) {
	t.Helper()
	const phase = 5 * time.Second
	for outage := 1; outage <= 5; outage++ {
		c.victim.Isolate()
		time.Sleep(phase)
		for _, s := range c.services {
			if n := c.countProcesses(s.name); n > s.replicas+1 {
				t.Errorf("in outage %d, %s has %d processes for %d replicas", outage, s.name, n, s.replicas)
			}
		}
		c.victim.Heal()
		time.Sleep(phase)
	}
	c.victim.Isolate()
	return c.victim.Heal
}
