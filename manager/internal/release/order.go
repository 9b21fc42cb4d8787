package release

import (
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/order"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// Order adds the prerequisites to a deploy. It also renews those of unfinished services, because the deploy declares the whole
// stack. declared are the services of the files after the change, and builds is as in ApplyRequest.
func Order(c *raftpb.ChangeStack, before *state.State, declared []*clusterpb.Service, builds map[string]string) {
	addPrerequisites(c, before, declared, builds, hasVersionToStart)
}

// addPrerequisites orders the services that a change gives a new version, and those that renews selects.
func addPrerequisites(
	c *raftpb.ChangeStack, before *state.State, services []*clusterpb.Service, builds map[string]string, renews func(*clusterpb.Service) bool,
) {
	if !feature.OrderedDeploys.In(before.Cluster()) {
		return
	}
	g := graphOf(services)
	g.addSharedImages(services, imageSets(services, builds), before)
	c.Prerequisites = make(map[string]*clusterpb.Prerequisites)
	for _, svc := range services {
		old, _ := before.Service(svc.GetId())
		hasWork := svc.GetSpecVersion() != old.GetSpecVersion() || renews(svc)
		if !hasWork || isRollingBack(svc) || awaitsUndoneJob(old, svc, services) {
			continue
		}
		if names := g.prerequisites(svc); len(names) > 0 || svc.GetPrerequisites() != nil {
			c.Prerequisites[svc.GetId()] = &clusterpb.Prerequisites{Services: names}
		}
	}
}

// hasVersionToStart reports whether a service has not finished its last change. The last run of a scheduled job is
// irrelevant, because no deploy repeats it.
func hasVersionToStart(svc *clusterpb.Service) bool {
	return svc.GetPrerequisites() != nil || !job.IsScheduled(svc.GetSpec()) && !order.IsFinished(svc)
}

// awaitsUndoneJob reports whether a service's new image still waits for a job that was rolled back before it completed, and
// that the write does not run again. The service then keeps its prerequisites.
func awaitsUndoneJob(old, svc *clusterpb.Service, services []*clusterpb.Service) bool {
	isUndone := func(other *clusterpb.Service) bool {
		isAwaited := slices.Contains(old.GetPrerequisites().GetServices(), other.GetSpec().GetName())
		return isAwaited && job.Current(other.GetJob()).GetState() == job.Replaced
	}
	return !rollout.IsOver(old.GetUpdate().GetState()) && imageOf(old) == imageOf(svc) && slices.ContainsFunc(services, isUndone)
}

// edge leads to a service that comes first.
type edge struct {
	to *clusterpb.Service
	// completes is set if the service must finish its rollout or run, and not only start.
	completes bool
}

// graph has the edges of a stack's services, by service ID.
type graph map[string][]edge

// graphOf returns the declared dependencies between services.
func graphOf(services []*clusterpb.Service) graph {
	byName := make(map[string]*clusterpb.Service)
	for _, svc := range services {
		byName[strings.ToLower(svc.GetSpec().GetName())] = svc
	}
	g := make(graph)
	for _, svc := range services {
		for _, d := range svc.GetSpec().GetDependsOn() {
			if to := byName[strings.ToLower(d.GetService())]; to != nil {
				awaitsRun := d.GetCondition() == dependency.Completed && !job.IsScheduled(to.GetSpec())
				g[svc.GetId()] = append(g[svc.GetId()], edge{to: to, completes: to.GetJob() == nil || awaitsRun})
			}
		}
	}
	return g
}

// walk visits the edges that lead away from a service. It continues behind an edge, once for each service, if visit returns
// true.
func (g graph) walk(from *clusterpb.Service, visit func(edge) bool) {
	seen := make(map[string]bool)
	for todo := []*clusterpb.Service{from}; len(todo) > 0; todo = todo[1:] {
		for _, e := range g[todo[0].GetId()] {
			if visit(e) && !seen[e.to.GetId()] {
				seen[e.to.GetId()] = true
				todo = append(todo, e.to)
			}
		}
	}
}

// reached returns the services that come before a service, by ID.
func (g graph) reached(from *clusterpb.Service) map[string]*clusterpb.Service {
	found := make(map[string]*clusterpb.Service)
	g.walk(from, func(e edge) bool {
		found[e.to.GetId()] = e.to
		return true
	})
	return found
}

// prerequisites returns the sorted names of the nearest services that come first, and have not finished.
func (g graph) prerequisites(svc *clusterpb.Service) []string {
	names := make(map[string]bool)
	g.walk(svc, func(e edge) bool {
		isAwaited := e.completes && !order.IsFinished(e.to)
		if isAwaited {
			names[e.to.GetSpec().GetName()] = true
		}
		return !isAwaited
	})
	return slices.Sorted(maps.Keys(names))
}

// addSharedImages puts each job that runs at a deploy before the services with its image. sets is the result of [imageSets].
func (g graph) addSharedImages(services []*clusterpb.Service, sets map[string]string, before *state.State) {
	for _, first := range services {
		if !RunsAtDeploy(first.GetSpec()) {
			continue
		}
		peers := slices.DeleteFunc(slices.Clone(services), func(svc *clusterpb.Service) bool {
			return RunsAtDeploy(svc.GetSpec()) || sets[svc.GetId()] != sets[first.GetId()]
		})
		needed := g.reached(first)
		// Such a job is a client of its image's services, like a smoke test or a database's own tool. It comes after them.
		if slices.ContainsFunc(peers, func(svc *clusterpb.Service) bool { return needed[svc.GetId()] != nil }) {
			continue
		}
		// A job without any declared order might poll a service that does not serve, and both would then wait forever.
		isOrdered := len(needed) > 0 || slices.ContainsFunc(peers, func(svc *clusterpb.Service) bool { return g.reached(svc)[first.GetId()] != nil })
		for _, svc := range peers {
			if (isOrdered || serves(before, svc)) && !isPastJob(before, svc, first) {
				g[svc.GetId()] = append(g[svc.GetId()], edge{to: first, completes: true})
			}
		}
	}
}

// isPastJob reports whether a write leaves a job unchanged, and gives a service no other image than the one that it has
// rolled out.
func isPastJob(before *state.State, svc, first *clusterpb.Service) bool {
	old, exists := before.Service(svc.GetId())
	oldJob, _ := before.Service(first.GetId())
	return exists && order.IsFinished(old) && imageOf(old) == imageOf(svc) && oldJob.GetSpecVersion() == first.GetSpecVersion()
}

func serves(st *state.State, svc *clusterpb.Service) bool {
	for t := range st.TasksOf(svc.GetId()) {
		if lifecycle.Serving(t) {
			return true
		}
	}
	return false
}

// InterruptedJobs returns the jobs of a stack with a run in progress that a change would break: it starts another run, or
// replaces or removes the job or a service that the job depends on. after is the state after the change.
func InterruptedJobs(before, after *state.State, name string) []*clusterpb.Service {
	services := state.StackServices(before, name)
	g := graphOf(services)
	isReplaced := func(old *clusterpb.Service) bool {
		svc, exists := after.Service(old.GetId())
		if old.GetJob() != nil {
			return !exists || job.Current(svc.GetJob()).GetNumber() != job.Current(old.GetJob()).GetNumber() || order.IsFinished(svc)
		}
		return svc.GetSpecVersion() != old.GetSpecVersion()
	}
	return slices.DeleteFunc(services, func(svc *clusterpb.Service) bool {
		if !RunsAtDeploy(svc.GetSpec()) || job.Current(svc.GetJob()).GetState() != job.Running {
			return true
		}
		losesServer := slices.ContainsFunc(slices.Collect(maps.Values(g.reached(svc))), func(needed *clusterpb.Service) bool {
			return needed.GetJob() == nil && isReplaced(needed)
		})
		return !losesServer && !isReplaced(svc)
	})
}

// IsAtWork reports whether a service is a job that runs at a deploy, and is in the middle of its work.
func IsAtWork(st *state.State, svc *clusterpb.Service) bool {
	return RunsAtDeploy(svc.GetSpec()) && order.IsAtWork(st.TasksOf(svc.GetId()), st.Node)
}
