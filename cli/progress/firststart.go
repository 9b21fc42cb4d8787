package progress

import (
	"fmt"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// firstStarts tracks the first starts on new volumes that are interrupted during a wait. The next start usually finds
// data, skips the initialization and becomes healthy, so nothing else would show the damage.
type firstStarts struct {
	// known has the IDs of the tasks that were reported, or were interrupted before the wait began.
	known map[string]bool
	// err is the result of a wait that would otherwise succeed.
	err error
}

// checkFirstStarts warns of each new interruption, even with --quiet. If the node killed the process, the wait also
// fails in the end. A process that exits by itself may only have been waiting for another service.
func (f *follower) checkFirstStarts() {
	isFirstView := f.firstStarts.known == nil
	if isFirstView {
		f.firstStarts.known = make(map[string]bool)
	}
	for _, t := range f.seen.GetTasks() {
		volume := command.Printable(t.GetStatus().GetIncompleteVolume())
		if volume == "" || f.firstStarts.known[t.GetId()] {
			continue
		}
		f.firstStarts.known[t.GetId()] = true
		if isFirstView {
			continue
		}
		f.env.Warn(fmt.Sprintf("%s.%s on %s: the first start on a new volume was interrupted, so the data in %s may be incomplete",
			f.name, pod.Slot(t), command.Printable(f.nodeName(t.GetNodeId())), volume))
		if wasKilled(t) || wasKilled(inplace.LastFailure(t)) {
			f.firstStarts.err = fmt.Errorf("service %s: its first start on a new volume was interrupted: check the data in %s, or remove the volume and "+
				"deploy again; for the cause, see \"muster service ps %[1]s\"", f.name, volume)
		}
	}
}

// wasKilled reports whether a health check or the memory limit has ended a container of t, which may be nil.
func wasKilled(t *clusterpb.Task) bool {
	for i, c := range t.GetStatus().GetContainers() {
		if c.GetOomKilled() || pod.Health(t.GetStatus(), i).GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY {
			return true
		}
	}
	return false
}
