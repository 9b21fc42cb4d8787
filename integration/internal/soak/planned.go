package soak

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// PlannedMoves drains the database's node, and then reboots every node in turn. The database must serve without
// each of them, and lose no acknowledged row.
func PlannedMoves(t *testing.T) {
	t.Helper()
	s := startWithDatabase(t)
	s.Nodes[0].MustMuster("volume", "update", "--standby", "auto", "--standby-interval", "5s", "--failover-after", "15s",
		s.db.volume())
	defer s.db.write()()

	drained := s.db.node
	setAvailability := func(to string) {
		s.manager(drained).MustMuster("node", "update", "--availability", to, drained.Name)
	}
	s.db.serveWithout(drained, func() { setAvailability("drain") }, func() { setAvailability("active") })
	for _, n := range s.Nodes {
		s.db.serveWithout(n, n.Shutdown, n.Start)
	}
	s.noPanic()
}

// serveWithout takes a node out of service until the database has acknowledged a row on another one.
func (d *database) serveWithout(n *nodes.Node, takeAway, bringBack func()) {
	s := d.s
	s.t.Helper()
	d.awaitRound(time.Now())
	d.awaitArmed()
	from, began := d.node, time.Now()
	takeAway()
	s.Eventually("the only server to be on another node than "+n.Name, recoveryTimeout, func() error {
		servers := s.PIDs(serverCommand)
		for _, other := range s.Nodes {
			if other != n && len(servers) == 1 && len(servers[other.Name]) == 1 {
				d.node = other
				return nil
			}
		}
		return fmt.Errorf("servers: %v\n%s", servers, s.manager(n).Muster("findings").Stdout)
	})
	d.awaitCommit(d.commits.count())
	s.t.Logf("without %s: the database of %s serves on %s after %s", n.Name, from.Name, d.node.Name, time.Since(began))
	if from != n && d.node != from {
		s.t.Fatalf("the database left %s, which stayed in service", from.Name)
	}

	bringBack()
	s.Eventually("all nodes to return", recoveryTimeout, s.checkNodesReady)
	s.Eventually("the old copy to be removed", recoveryTimeout, func() error {
		if len(d.copies()) != 1 {
			return errors.New(s.manager(n).Muster("volume", "inspect", "--pretty", d.volume()).Stdout)
		}
		return nil
	})
	d.verify()
	if found := s.manager(n).Muster("findings").Stdout; strings.Contains(found, "failed-over") {
		s.t.Fatalf("planned work is reported as a loss of writes:\n%s", found)
	}
}
