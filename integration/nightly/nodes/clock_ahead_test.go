package nodes

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestClusterCreatedWithClocksAhead corrects the clocks of a new cluster, whose certificates are then from the future.
func TestClusterCreatedWithClocksAhead(t *testing.T) {
	t.Parallel()
	rack := nodes.New(t, 2)
	rack.Start()
	f, manager := fleet.Of(rack, t), rack.Nodes[0]
	setClocks := func(ahead time.Duration) {
		t.Helper()
		for _, n := range rack.Nodes {
			if err := nodes.SkewClock(n, ahead); errors.Is(err, errors.ErrUnsupported) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
		}
	}
	setClocks(10 * time.Hour)
	manager.MustMuster("swarm", "init", "--advertise-addr", manager.Addr.String())
	f.Join(rack.Nodes[1], "worker")
	f.AwaitReady(2)

	setClocks(0)
	f.Eventually("valid certificates", 2*fleet.Converge, func() error {
		return errors.Join(story.NodeIdentity(t, manager).Check(time.Now()), story.NodeIdentity(t, rack.Nodes[1]).Check(time.Now()))
	})
	f.AwaitReady(2)
	manager.MustMuster("swarm", "ca", "--rotate")
	f.Eventually("the findings to end", 2*fleet.Converge, func() error {
		if out := manager.MustMuster("findings"); strings.Contains(out, "clock") || strings.Contains(out, "certificate") {
			return errors.New(out)
		}
		return nil
	})
}
