package order

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Cluster is the state that [ForTasks] reads.
type Cluster interface {
	dependency.Cluster
	Task(id string) (*clusterpb.Task, bool)
}

// ForTasks returns a function that describes what a pending task of a service waits for, or returns "". A version that
// already runs waits for no job and no unfinished rollout, so that a failed deploy prevents no scaling.
func ForTasks(svc *clusterpb.Service, c Cluster) func(*clusterpb.Task) string {
	awaited, unmet := Awaited(svc, c), dependency.Unmet(svc.GetSpec(), c)
	if awaited == "" && unmet == "" {
		return func(*clusterpb.Task) string { return "" }
	}
	past, unmetServices := pastOf(svc, c), ForMove(svc.GetSpec(), c)
	unmetOutsideReleases := dependency.Unmet(without(svc.GetSpec(), c, func(other *clusterpb.Service) bool {
		return isJob(other) || !IsFinished(other)
	}), c)
	return func(t *clusterpb.Task) string {
		image := pod.Image(t.GetSpec(), t.GetImages())
		isOfRun, isEarlier := t.GetRun() != 0, t.GetSpecVersion() != svc.GetSpecVersion()
		runs := past.running[image] || isEarlier && !past.awaitsFirstStart
		switch isFirst := dependency.Gates(t, c.Task); {
		case !isFirst && (isOfRun || isEarlier || runs):
			return ""
		case !isFirst:
			return awaited
		case isOfRun:
			return cmp.Or(awaited, unmet)
		case runs:
			return unmetOutsideReleases
		case past.placed[image]:
			return cmp.Or(awaited, unmetServices)
		}
		return cmp.Or(awaited, unmet)
	}
}

// past is what a service's tasks show about the versions that have run.
type past struct {
	// placed has the main images of the tasks that got a node, and running those of the ones that are still wanted.
	placed, running map[string]bool
	// awaitsFirstStart is set if a slot from before the current rollout has never had a node.
	awaitsFirstStart bool
}

func pastOf(svc *clusterpb.Service, c Cluster) past {
	p := past{placed: make(map[string]bool), running: make(map[string]bool)}
	began := svc.GetUpdate().GetStartedAt().AsTime()
	for t := range c.TasksOf(svc.GetId()) {
		if t.GetNodeId() == "" {
			predatesRollout := !t.GetCreatedAt().AsTime().After(began)
			p.awaitsFirstStart = p.awaitsFirstStart || predatesRollout && lifecycle.Wanted(t) && dependency.Gates(t, c.Task)
			continue
		}
		image := pod.Image(t.GetSpec(), t.GetImages())
		p.placed[image] = true
		p.running[image] = p.running[image] || lifecycle.Wanted(t)
	}
	return p
}
