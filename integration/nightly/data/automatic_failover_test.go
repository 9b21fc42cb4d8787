package data

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

// TestAutomaticFailoverWithAnEarlierRelease uses a worker of a release without leases as a source and for a standby. Its
// volumes fail over only after its upgrade.
func TestAutomaticFailoverWithAnEarlierRelease(t *testing.T) {
	rack := nodes.Build(t, nodes.Config{Nodes: 3})
	manager, current, old := rack.Nodes[0], rack.Nodes[1], rack.Nodes[2]
	rack.Install(releases.Binary(t, "3e329718"), old)
	c := fleet.Make(rack, t, 1)
	c.Load(pack.Busybox("busybox:latest"))
	for name, pair := range map[string][2]*nodes.Node{"fromold": {old, current}, "toold": {current, old}} {
		manager.MustMuster("service", "create", "-q", "--name", name, "--constraint", "node.hostname=="+pair[0].Name,
			"--mount", "source="+name+",target=/d", "busybox", "sh", "-c", story.FailoverWriter)
		manager.MustMuster("service", "update", "-q", "--constraint-rm", "node.hostname=="+pair[0].Name, name)
		manager.MustMuster("volume", "update", "--standby", pair[1].Name, "--standby-interval", "5s", "--failover-after", "10s", name)
	}
	await := func(want string, args ...string) {
		t.Helper()
		c.Eventually(want, 2*fleet.Converge, func() error {
			if out := manager.Muster(args...).Stdout; !strings.Contains(out, want) {
				return errors.New(out)
			}
			return nil
		})
	}
	reason := "nodes " + old.Name + " and " + current.Name + " have not both confirmed the fence"
	await("volume fromold cannot fail over automatically: "+reason, "findings")
	await("have not both confirmed the fence of volume toold", "volume", "inspect", "--pretty", "toold")

	// The old node grants no lease, so the writer must not need one.
	writer := nodes.NamespaceOf(c.PIDs("sleep 1000")[current.Name][0])
	if out, err := writer.Output(t.Context(), "nft", "list", "tables"); err != nil || strings.Contains(out, "muster_fence") {
		t.Fatalf("the tables of the writer are %s, %v; want no fence", out, err)
	}

	old.Kill()
	await("volume fromold has not failed over although node "+old.Name+" is down: "+reason, "findings")

	rack.Install(filepath.Join(needs.Runtime(t, "muster"), "muster"), old)
	old.Start()
	c.AwaitReady(3)
	c.AwaitRunning("fromold", 1, manager, current)
	story.AwaitStandbyRound(c, "fromold", time.Now())
	story.AwaitStandbyRound(c, "fromold", time.Now())
	old.Kill()
	await("volume fromold failed over from node "+old.Name+" to node "+current.Name, "findings")
	c.AwaitRunning("fromold", 1, manager, old)
}
