package slot

import (
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
)

// Progress counts the slots of a job by their status in its current run.
type Progress struct {
	Completed, Failed uint32
	// Active slots are running or have yet to start.
	Active uint32
	// Unreachable slots belong to nodes that went down while running a global job.
	Unreachable uint32
}

// ProgressOf counts the slots of a job. A global job does not wait for nodes that
// take no tasks.
func ProgressOf(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task], nodes Cluster) (p Progress) {
	var slots []Slot
	slots, p.Active = remaining(svc, tasks, nodes)
	for _, s := range slots {
		n, isNode := nodes.Node(s.Node)
		last := s.Newest()
		switch {
		case s.Completed(svc):
			p.Completed++
		case s.Begun(svc) && s.failed(svc):
			p.Failed++
		case !isNode || !Rests(svc, n):
			p.Active++
		case !s.Begun(svc):
		case lifecycle.IsFailure(last.GetStatus().GetState()): // the unavailable node cannot run a retry
			p.Failed++
		case lifecycle.Wanted(last) && lifecycle.Down(n):
			p.Unreachable++
		case lifecycle.Wanted(last):
			p.Active++
		}
	}
	return p
}

// Tally returns how many tasks of a service should currently run, and how many have completed in
// the current run of a job.
func Tally(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task], nodes Cluster) (desired, completed uint32) {
	switch {
	case spec.IsJob(svc.GetSpec()):
		return tallyJob(svc, ProgressOf(svc, tasks, nodes))
	case svc.GetPausedToZero():
		return 0, 0
	case !spec.IsGlobal(svc.GetSpec()):
		return spec.Replicas(svc.GetSpec()), 0
	}
	slots, desired := remaining(svc, tasks, nodes)
	for _, s := range slots {
		if n, _ := nodes.Node(s.Node); len(s.Wanted()) > 0 || lifecycle.GivenUp(s.Newest()) && Emptied(n) == "" {
			desired++
		}
	}
	return desired, 0
}

// tallyJob includes failed slots in the desired count, so that a listing shows the shortfall.
func tallyJob(svc *clusterpb.Service, p Progress) (desired, completed uint32) {
	desired = p.Failed
	if job.IsOpen(svc) && !svc.GetPausedToZero() {
		desired += p.Active + p.Unreachable
	}
	if limit := svc.GetSpec().GetReplicatedJob().GetMaxConcurrent(); limit > 0 {
		desired = min(desired, limit)
	}
	return desired, p.Completed
}

// remaining returns the slots that a service keeps, and the number of missing slots.
func remaining(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task], nodes Cluster) (kept []Slot, shortfall uint32) {
	slots := Group(tasks)
	gone, missing := Differ(svc, slots, nodes)
	left := make(map[uint32]bool, len(gone))
	for _, s := range gone {
		left[s.Number] = true
	}
	return slices.DeleteFunc(slots, func(s Slot) bool { return left[s.Number] }), uint32(len(missing))
}
