package suspicionvariants

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/suspicion"
)

const short, medium, long = 5 * time.Second, 20 * time.Second, 60 * time.Second

// TestChangesWhileSuspected changes the replicas while the victim receives no updates from the managers.
func TestChangesWhileSuspected(t *testing.T) {
	t.Parallel()
	suspicion.Layout{Managers: 1, Victim: suspicion.Worker}.Run(t,
		suspicion.Row{Fault: suspicion.Killed, Length: medium, Change: suspicion.Crash},
		suspicion.Row{Fault: suspicion.Frozen, Length: medium, Change: suspicion.ScaleDown},
		suspicion.Row{Fault: suspicion.LinkDown, Length: medium, Change: suspicion.Update},
		suspicion.Row{Fault: suspicion.Frozen, Length: long, Change: suspicion.Update},
		suspicion.Row{Fault: suspicion.Stopped, Length: long, Change: suspicion.Crash},
		suspicion.Row{Fault: suspicion.ControlPortClosed, Length: long, Change: suspicion.ScaleDown},
	)
	suspicion.Layout{Managers: 3, Victim: suspicion.Leader}.Run(t,
		suspicion.Row{Fault: suspicion.ControlPortClosed, Length: medium, Change: suspicion.Crash},
		suspicion.Row{Fault: suspicion.Stopped, Length: medium, Change: suspicion.ScaleDown},
		suspicion.Row{Fault: suspicion.Killed, Length: long, Change: suspicion.Update},
	)
}

// TestReusedAddressesWhileSuspected checks that the victim never responds with the tasks of another service.
func TestReusedAddressesWhileSuspected(t *testing.T) {
	t.Parallel()
	suspicion.Layout{Managers: 1, Victim: suspicion.Worker, SmallSubnets: true}.Run(t,
		suspicion.Row{Fault: suspicion.Frozen, Length: long, Change: suspicion.ReuseAddresses},
		suspicion.Row{Fault: suspicion.ControlPortClosed, Length: long, Change: suspicion.ReuseAddresses},
	)
}

func TestSuspectedNodeWithEncryption(t *testing.T) {
	t.Parallel()
	suspicion.Layout{Managers: 1, Victim: suspicion.Worker, Encrypted: true}.Run(t,
		suspicion.Row{Fault: suspicion.LinkDown, Length: medium},
		suspicion.Row{Fault: suspicion.ControlPortClosed, Length: medium},
		suspicion.Row{Fault: suspicion.Killed, Length: medium},
		suspicion.Row{Fault: suspicion.Stopped, Length: long},
		suspicion.Row{Fault: suspicion.Frozen, Length: long, Change: suspicion.Update},
	)
}

func TestNodesServeWithoutQuorum(t *testing.T) {
	t.Parallel()
	suspicion.Layout{Managers: 3, Victim: suspicion.Leader}.Run(t,
		suspicion.Row{Fault: suspicion.NoQuorum, Length: medium},
		suspicion.Row{Fault: suspicion.NoQuorum, Length: long},
	)
}

func TestDeadNodeGetsNoTraffic(t *testing.T) {
	t.Parallel()
	suspicion.Layout{Managers: 1, Victim: suspicion.Worker}.Run(t, suspicion.Row{Fault: suspicion.PowerLoss, Length: medium})
}

func TestFlappingNodePilesUpNoTasks(t *testing.T) {
	t.Parallel()
	suspicion.Layout{Managers: 1, Victim: suspicion.Worker}.Run(t, suspicion.Row{Fault: suspicion.Flapping, Length: long})
}

func TestRemovedDownNodeIsLockedOut(t *testing.T) {
	t.Parallel()
	for _, encrypted := range []bool{false, true} {
		layout := suspicion.Layout{Managers: 1, Victim: suspicion.Worker, Encrypted: encrypted}
		t.Run(layout.String(), func(t *testing.T) {
			t.Parallel()
			suspicion.Start(t, layout).CheckRemoval(t, suspicion.Frozen)
		})
	}
}

// TestSuspectedNodeDuringUpgrade checks only that no response comes from another service, that the other nodes keep
// serving, and that all nodes serve once the cluster has settled.
func TestSuspectedNodeDuringUpgrade(t *testing.T) {
	t.Parallel()
	for _, mix := range []suspicion.Mix{suspicion.OldVictim, suspicion.OldPeers} {
		suspicion.Layout{Managers: 1, Victim: suspicion.Worker, Mix: mix, SmallSubnets: true}.Run(t,
			suspicion.Row{Fault: suspicion.LinkDown, Length: short},
			suspicion.Row{Fault: suspicion.Killed, Length: medium},
			suspicion.Row{Fault: suspicion.Frozen, Length: long, Change: suspicion.ReuseAddresses},
		)
	}
}
