package lifecycle

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Wanted reports whether managers want the task to run now or later: it is
// neither asked to stop nor has it ended.
func Wanted(t *clusterpb.Task) bool {
	return t.GetDesired() <= Running && !Ended(t.GetStatus().GetState())
}

// Serving reports whether the task takes connections: it runs, is ready,
// and is not asked to stop.
func Serving(t *clusterpb.Task) bool {
	return t.GetDesired() == Running && t.GetStatus().GetState() == Running && !t.GetStatus().GetUnready()
}

// CountsAsRunning reports whether a task on node n is among the running replicas that
// are shown for its service.
func CountsAsRunning(t *clusterpb.Task, n *clusterpb.Node) bool {
	return Serving(t) && !t.GetCanary() && !Down(n)
}

// Unready reports whether the task has served and is to run on, but takes no
// connections for now.
func Unready(t *clusterpb.Task) bool {
	return t.GetDesired() == Running && t.GetStatus().GetState() == Running && t.GetStatus().GetUnready()
}

// TakesConnections reports whether a task serves on its node n, which is nil when
// there is none. One that turned unhealthy says so before it is stopped and failed.
func TakesConnections(t *clusterpb.Task, n *clusterpb.Node) bool {
	return Serving(t) && t.GetStatus().GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY && n != nil && !Down(n)
}

// Asked reports whether the task had been asked to stop before it was seen to
// end, as the tasks of a node are that is lost and comes back without them.
func Asked(t *clusterpb.Task) bool {
	return t.GetDesired() > Running && t.GetDesiredAt().AsTime().Before(t.GetStatus().GetAppliedAt().AsTime())
}

// GivenUp reports whether managers let the newest task of a slot be as it ended:
// they ask no more for it, and none follows.
func GivenUp(t *clusterpb.Task) bool {
	return EndedByItself(t.GetStatus().GetState()) && t.GetDesired() == Shutdown && !Asked(t)
}

// NewestFirst orders the tasks of a slot by creation: each is made with a later
// time than those before it, whoever leads.
func NewestFirst(a, b *clusterpb.Task) int {
	return cmp.Or(
		b.GetCreatedAt().AsTime().Compare(a.GetCreatedAt().AsTime()),
		cmp.Compare(a.GetId(), b.GetId()),
	)
}
