package update_test

import (
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// deletePod stops the tasks of a slot, as "kubectl delete pod" does.
func (s *scenario) deletePod(slot uint32) {
	for t := range s.State.Tasks() {
		if t.GetSlot() == slot && lifecycle.Wanted(t) {
			s.Apply(state.SetDesired(t.GetId(), lifecycle.Shutdown, lifecycle.StoppedByUser))
		}
	}
}

func (s *scenario) failAll() {
	for t := range s.State.Tasks() {
		s.Observe(t, lifecycle.Failed)
	}
}

func (s *scenario) expectOver(want bool) {
	s.t.Helper()
	if rollout.IsOver(s.status().GetState()) != want {
		s.t.Errorf("%s: the rollout is %v", s.live(), s.status())
	}
}

func partition(n uint32) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) { s.Update.Partition = n }
}

func TestPartition(t *testing.T) {
	s := start(t, 2, waitConfig(clusterpb.UpdateConfig_ORDER_STOP_FIRST, 1), sequential, partition(3))
	s.image("v2")
	s.expectLive("1:v1 2:v1")
	s.scale(4)
	s.expectLive("1:v1 2:v1 3:v1 4:v2")
	s.image("v3")
	for range rollout.MaxHistory {
		s.Put("web", partition(3))
		s.Put("web", partition(2))
	}
	s.deletePod(1)
	s.expectLive("1:v1 2:v1 3:v3 4:v3")

	t.Log("a higher partition reverts only the pods that are deleted")
	s.Put("web", partition(9))
	s.deletePod(3)
	s.expectLive("1:v1 2:v1 3:v1 4:v3")
	s.failAll()
	s.expectLive("1:v1 2:v1 3:v1 4:v3")
	s.expectOver(false)

	s.Put("web", partition(0))
	s.expectLive("1:v3 2:v3 3:v3 4:v3")
	s.expectOver(true)
	s.Put("web", partition(2))
	s.deletePod(1)
	s.expectLive("1:v3 2:v3 3:v3 4:v3")
}

func TestOnDelete(t *testing.T) {
	for _, mode := range []func(*clusterpb.ServiceSpec){sequential, controltest.Global} {
		s := start(t, 3, waitConfig(clusterpb.UpdateConfig_ORDER_STOP_FIRST, 1), mode, func(s *clusterpb.ServiceSpec) { s.Update.OnDelete = true })
		s.image("v2")
		s.failAll()
		s.expectLive("1:v1 2:v1 3:v1")
		s.deletePod(2)
		s.expectLive("1:v1 2:v2 3:v1")
		s.expectOver(false)
		s.deletePod(1)
		s.deletePod(3)
		s.expectLive("1:v2 2:v2 3:v2")
		s.expectOver(true)

		s.image("v3")
		s.expectLive("1:v2 2:v2 3:v2")
		s.Put("web", func(s *clusterpb.ServiceSpec) { s.Update.OnDelete = false })
		s.expectLive("1:v3 2:v3 3:v3")
	}
}

func TestOrphanedService(t *testing.T) {
	s := start(t, 3, waitConfig(clusterpb.UpdateConfig_ORDER_STOP_FIRST, 1), sequential)
	s.image("v2")
	s.Put("web", func(s *clusterpb.ServiceSpec) { s.Orphaned = true })
	s.deletePod(2)
	s.expectLive("1:v1 3:v1")
	s.failAll()
	s.expectLive("1:v1 3:v1")
	s.Put("web", func(s *clusterpb.ServiceSpec) { s.Orphaned = false })
	s.expectLive("1:v2 2:v2 3:v2")
}
