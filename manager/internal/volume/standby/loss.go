package standby

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// sourceOf returns the source of a volume's standby, or nil. A node that was removed while it had a lease counts as down.
func sourceOf(s *state.State, v *clusterpb.Volume) *clusterpb.Node {
	n, exists := s.Node(v.GetStandby().GetSource())
	lost := lease.LostCopy(v)
	if exists || lost == nil {
		return n
	}
	return &clusterpb.Node{
		Id:          lost.GetNodeId(),
		Description: &clusterpb.NodeDescription{Hostname: lost.GetHostname()},
		Status:      &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN, Since: lost.GetLostAt()},
	}
}

// detectLoss sets Loss and DueAt if the source cannot serve the group.
func (a *Assessment) detectLoss(c failover.Checker, paths reachability.Paths) {
	status, stopping := a.Source.GetStatus(), a.Source.GetDescription().GetStopping()
	switch {
	case lifecycle.Down(a.Source):
		a.Loss, a.lostAt = "is down", lease.LastHeartbeat(a.Source)
		a.DueAt = a.lostAt.Add(a.after)
		if status.GetAnnounced() || stopping {
			a.DueAt = a.lostAt.Add(max(a.after, finding.RebootTime))
		}
	case status.GetState() == clusterpb.NodeStatus_STATE_DISCONNECTED: // a loss would count from here
		a.lostAt = lease.LastHeartbeat(a.Source)
	case lifecycle.Connected(a.Source) && !stopping && feature.LastRound.In(c.State.Cluster()):
		fault, since := a.fault(c.State, paths)
		if fault == "" {
			return
		}
		a.Loss, a.lostAt, a.DueAt = fault, since, since.Add(a.after)
		if slices.ContainsFunc(a.writers(c.State), a.serves) { // the standby keeps aging while the failover is late
			a.lostAt = since.Add(max(0, c.Now.Sub(a.DueAt)))
		}
	}
}

// fault describes why a connected source cannot serve the group, or returns "". The evidence is always about the node,
// because an application that crashes would crash on the standby too.
func (a *Assessment) fault(s *state.State, paths reachability.Paths) (fault string, since time.Time) {
	for _, v := range a.volumes {
		if lost := lease.LostCopy(v); lost != nil {
			return "has lost its copy", lost.GetLostAt().AsTime()
		}
	}
	if !lifecycle.Well(a.Source) {
		if since, dead := deadDiskSince(a.Source); dead {
			return "cannot write to its disk", since
		}
		if since, stalled := a.stalledSince(s); stalled {
			return "cannot run its tasks", since
		}
	}
	if since, isolated := paths.IsolatedSince(a.Source.GetId()); isolated && a.needsTunnel(s) {
		return "is cut off from the overlay network", since
	}
	return "", time.Time{}
}

// deadDiskSince excludes a full disk, on which a database may still commit.
func deadDiskSince(n *clusterpb.Node) (since time.Time, dead bool) {
	times := []time.Time{n.GetStatus().GetSince().AsTime()}
	for _, f := range n.GetDescription().GetFindings() {
		switch finding.CauseOf(f.GetCode()) {
		case whypb.Cause_CAUSE_DISK_FULL:
			return time.Time{}, false
		case whypb.Cause_CAUSE_STATE_UNWRITABLE:
			dead = true
			times = append(times, f.GetStartedAt().AsTime())
		default:
		}
	}
	return slices.MaxFunc(times, time.Time.Compare), dead
}

// stalledSince reports whether a task should write to the group on an unwell source, but no writer is serving. A writer
// that restarts there gets the full delay.
func (a *Assessment) stalledSince(s *state.State) (since time.Time, stalled bool) {
	times := []time.Time{a.Source.GetStatus().GetSince().AsTime()}
	for _, t := range a.writers(s) {
		switch {
		case a.serves(t):
			return time.Time{}, false
		case t.GetNodeId() == "":
			times = append(times, t.GetCreatedAt().AsTime())
		default:
			times = append(times, t.GetStatus().GetAt().AsTime())
		}
	}
	return slices.MaxFunc(times, time.Time.Compare), len(times) > 1
}

// serves excludes an unhealthy writer. It gets no connections, but counts as running until its node manages to stop it.
func (a *Assessment) serves(t *clusterpb.Task) bool { return lifecycle.TakesConnections(t, a.Source) }

func (a *Assessment) writers(s *state.State) []*clusterpb.Task {
	return slices.DeleteFunc(a.tasks(s), func(t *clusterpb.Task) bool {
		return !slices.ContainsFunc(spec.WritableVolumes(t, a.Source), a.has)
	})
}

func (a *Assessment) needsTunnel(s *state.State) bool {
	return slices.ContainsFunc(a.tasks(s), func(t *clusterpb.Task) bool {
		svc, _ := s.Service(t.GetServiceId())
		return reachability.Matters(svc, t)
	})
}
