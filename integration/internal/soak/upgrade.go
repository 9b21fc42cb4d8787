package soak

import (
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/releases"
)

// FenceDuringAnUpgrade fails the database over from a manager to each worker, and on to a manager. Either the managers
// or the workers run 0.5.0, which has leases but no waivers.
func FenceDuringAnUpgrade(t *testing.T) {
	t.Helper()
	for name, old := range map[string]struct{ from, to int }{"old managers": {0, managers}, "old workers": {managers, members}} {
		t.Run(name, func(t *testing.T) {
			rack := databaseRack(t)
			rack.Install(releases.Binary(t, "36fc1061"), rack.Nodes[old.from:old.to]...)
			s := startForDatabase(t, rack)
			s.db.createOn(s.Nodes[managers-1])
			for range members - managers + 1 {
				from := s.db.node
				func() {
					defer s.db.write()()
					s.db.failOverAutomatically(partitionAfterRestarts)
				}()
				s.db.verify()
				t.Logf("from %s to %s: %d rows committed", from.Name, s.db.node.Name, s.db.commits.count())
			}
		})
	}
}

// partitionAfterRestarts restarts the daemons of the standby and the source, as an upgrade does, and cuts off the source.
func partitionAfterRestarts(s *soak, source *nodes.Node) (heal func()) {
	standby := s.other(source)
	standby.Stop()
	standby.Start()
	s.Eventually("all nodes to return", recoveryTimeout, s.checkNodesReady)
	s.db.awaitArmed()
	s.db.writeThroughStop(source)
	return s.partition(source, fromNode, toNode)
}
