package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/movekind"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// move is a volume move in progress, with the state that its next phase depends on.
type move struct {
	*clusterpb.VolumeMove

	kind           movekind.Kind
	rules          movekind.Rules
	volumes        []*clusterpb.Volume
	source, target *clusterpb.Node // nil when removed from the cluster
	tasks          func() map[string][]*clusterpb.Task
	// extended is true while a user's failover waits for the extension of a lease.
	extended bool
}

func newMove(s *state.State, volumes []*clusterpb.Volume, tasks func() map[string][]*clusterpb.Task) move {
	m := move{VolumeMove: volumes[0].GetMove(), volumes: volumes, tasks: tasks}
	m.kind = movekind.Of(m.VolumeMove)
	m.rules = movekind.RulesOf(m.VolumeMove)
	m.source, _ = s.Node(m.GetSource())
	m.target, _ = s.Node(m.GetTarget())
	isExtended := func(v *clusterpb.Volume) bool { return state.LeaseExtended(s, v.GetId()) }
	m.extended = m.kind == movekind.Leased && slices.ContainsFunc(volumes, isExtended)
	return m
}

// failure returns the reason to abort the move, or "". Once the target node may have installed its copy,
// only the removal of that node aborts the move. Aborting for any other reason would leave two copies of
// the volume.
func (m move) failure(now time.Time) string {
	switch left, bounded := m.downtimeLeft(now); {
	case m.target == nil:
		return "the target node was removed"
	case !volume.Reversible(m.VolumeMove):
		return ""
	case m.source == nil && m.rules.NeedsSource:
		return "the source node was removed"
	case lifecycle.Down(m.source) && m.rules.NeedsSource:
		return "the source node is down"
	case m.GetPhase() == volume.Copying && m.sourceHasReturned():
		return "the source node has returned"
	case lifecycle.Down(m.target):
		return "the target node is down"
	case !lifecycle.Active(m.target):
		return "the target node was paused or drained"
	case bounded && left <= 0:
		return fmt.Sprintf("it took longer than the maximum downtime of %s", m.GetMaxDowntime().AsDuration())
	}
	for _, v := range m.volumes {
		if err := volume.Transfer(v, m.target).GetErr(); err != "" {
			return fmt.Sprintf("the target node cannot copy volume %s: %s", v.GetId(), err)
		}
	}
	return ""
}

// sourceHasReturned reports whether the reason for a failover that the leader started has ended.
func (m move) sourceHasReturned() bool {
	if m.rules.Planned() {
		return lifecycle.TakesTasks(m.source)
	}
	return m.kind == movekind.Loss && lifecycle.Connected(m.source)
}

// downtimeLeft returns how much longer tasks may stay stopped, in the phases that limit downtime.
func (m move) downtimeLeft(now time.Time) (left time.Duration, bounded bool) {
	deadline := m.GetStoppedAt().AsTime().Add(m.GetMaxDowntime().AsDuration())
	if m.rules.Automatic { // the wait for the lease does not count, and a new leader repeats it
		deadline = deadline.Add(2 * lease.Of(m.volumes[0]))
	}
	if m.kind == movekind.Leased {
		deadline = deadline.Add(2 * max(lease.Of(m.volumes[0]), lease.Extension))
	}
	return deadline.Sub(now), volume.Frozen(m.VolumeMove) && volume.Reversible(m.VolumeMove)
}

// waitsFor reports whether the current phase is unfinished for a volume.
func (m move) waitsFor(v *clusterpb.Volume) bool {
	unfinished := volume.Transfer(v, m.target).GetFinished() < m.GetPhase()
	switch m.GetPhase() {
	case volume.Stopping:
		return m.extended || len(m.tasks()[v.GetId()]) > 0 || m.awaitsContainers(v, m.source) || m.awaitsContainers(v, m.target)
	case volume.Switching:
		return unfinished || volume.On(m.target, v.GetId()) == nil
	case volume.Cleaning:
		return volume.On(m.source, v.GetId()) != nil
	default:
		return unfinished
	}
}
