package soak

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// Handover creates a database through one interface and hands its volume to another, while clients commit rows. It
// covers every pair of interfaces.
func Handover(t *testing.T) {
	t.Helper()
	for i, from := range workloads {
		for j, to := range workloads {
			if i == j {
				continue
			}
			t.Run(from.name+" to "+to.name, func(t *testing.T) {
				t.Parallel()
				testHandover(t, from, to)
			})
		}
	}
}

func testHandover(t *testing.T, from, to *workload) {
	t.Helper()
	s := &soak{Fleet: fleet.Start(t, 2, 2, kubectl.Flag), t: t, rand: rand.New(rand.NewPCG(1, 0))}
	s.Load(checkedPostgres(), s.Nodes[0])
	d := newDatabase(s)
	// Only its creator may declare a volume that belongs to a stack or a claim.
	d.external = from.isPod()
	if from == asStack && to.isPod() {
		s.Nodes[0].MustMuster("volume", "create", d.volume())
	}
	d.create(from)
	defer d.write()()

	for _, step := range []struct {
		name string
		do   func()
	}{
		{"update", d.update},
		{"prune", d.prune},
		{"mount on another node", d.mountElsewhere},
		{"hand over", func() { d.handOver(to) }},
		{"update", d.update},
		{"prune", d.prune},
		{"drain", d.drain},
		{"hand back", func() { d.handOver(from) }},
	} {
		t.Logf("%s, with %d rows committed", step.name, d.commits.count())
		step.do()
		d.verify()
		d.awaitCommit(d.commits.count())
	}
}

// handOver replaces the database's workload as hastily as a user can, so that only muster prevents a second server.
func (d *database) handOver(to *workload) {
	d.s.t.Helper()
	from, by := d.workload, d.s.manager(d.node)
	d.version++
	if !from.isStandalone() || to.isStandalone() {
		d.mustRun(from.remove)
		d.start(to)
		return
	}
	// The task must wait for the drained node, and then for the container.
	by.MustMuster("node", "update", "--availability", "drain", d.node.Name)
	d.start(to)
	d.mustWait(by)
	by.MustMuster("node", "update", "--availability", "active", d.node.Name)
	d.s.Eventually("the task to wait for the container", recoveryTimeout, func() error {
		d.checkDisks()
		if r := by.Muster("service", "why", d.service()); !strings.Contains(r.Stdout, "container "+d.project+"-db") {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	d.s.must(d.run(from, from.remove))
}

// prune runs every prune on every node, first while the server runs and then while it is stopped.
func (d *database) prune() {
	d.s.t.Helper()
	everywhere := func(commands ...string) {
		for _, n := range d.s.Nodes {
			for _, command := range commands {
				n.MustMuster(strings.Fields(command)...)
			}
		}
	}
	// Docker, too, would prune a stopped container and its network.
	everywhere("container prune -f", "network prune -f", "builder prune -af", "system prune -af --volumes --named-volumes")
	d.mustRun(d.workload.stop)
	d.s.Eventually("the server to exit", recoveryTimeout, func() error {
		if servers := d.s.PIDs(serverCommand); len(servers) > 0 {
			return fmt.Errorf("the servers are %v", servers)
		}
		return nil
	})
	everywhere("volume prune -af", "image prune -af", "system prune -af --volumes --named-volumes")
	d.mustRun(d.workload.resume)
}

// mountElsewhere runs a container with the volume's name on a node that does not have the data.
func (d *database) mountElsewhere() {
	d.s.t.Helper()
	other := d.s.other(d.node)
	d.provideImage(other)
	if r := other.Muster("run", "--rm", "-v", d.volume()+":/data:ro", databaseImage, "ls", "/data"); !strings.Contains(r.Stderr, d.node.Name) {
		d.s.t.Fatalf("a container on %s got an empty volume, and no message names %s: %+v", other.Name, d.node.Name, r)
	}
}

// drain drains the database's node, and activates it again once the server has stopped. A standalone container keeps
// running.
func (d *database) drain() {
	d.s.t.Helper()
	by := d.s.manager(d.node)
	by.MustMuster("node", "update", "--availability", "drain", d.node.Name)
	if d.workload.isStandalone() {
		d.verify()
	} else {
		d.mustRun(d.workload.stop + "\n" + d.workload.resume)
		d.mustWait(by)
	}
	by.MustMuster("node", "update", "--availability", "active", d.node.Name)
}

// provideImage loads the image on a node that does not have its tag, which a standalone container needs.
func (d *database) provideImage(n *nodes.Node) {
	d.s.t.Helper()
	if n.Muster("image", "inspect", databaseImage).Exit != 0 {
		d.s.Load(checkedPostgres(), n)
	}
}
