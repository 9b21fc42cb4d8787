package plan

import (
	"maps"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/rollout"
)

// splice updates the entries of a service of which only some tasks have changed. It builds the entries for a sample of
// the tasks, and replaces the endpoints of those tasks in the previous entries. The result equals a rebuild.
//
// The sample has the changed tasks, and one unchanged endpoint of each list: its witness. A list has only the endpoints
// of the best rank, so the witness represents all the others. If it stays in the list, so do they.
type splice struct {
	view      View
	serviceID string
	changed   map[string]struct{} // task IDs
}

// isPossible reports whether the tasks can be judged one by one. The traffic check counts the spare tasks, and a held
// rollout compares their versions.
func (s splice) isPossible() bool {
	svc, ok := s.view.Service(s.serviceID)
	return ok && len(s.changed) > 0 && suspects(svc) == nil && !rollout.IsHeld(svc)
}

// claims returns the next version of the service's claims. ok is false if they must be rebuilt.
func (s splice) claims(old []claim) (next []claim, ok bool) {
	if !s.isPossible() || slices.ContainsFunc(old, func(c claim) bool { return !c.declared }) {
		return nil, false
	}
	var witnesses []string
	for _, c := range old {
		witnesses = append(witnesses, witnessOf(c.port.GetEndpoints(), s.changed))
	}
	sample, taskIDs := s.sample(witnesses)
	if next = claimsOf(sample, s.serviceID); len(next) != len(old) {
		return nil, false
	}
	for i, c := range old {
		part, p := next[i].port, protocopy.Shallow(c.port)
		p.Endpoints = part.GetEndpoints()
		if !proto.Equal(p, part) || !hasTask(part.GetEndpoints(), witnesses[i]) {
			return nil, false
		}
		part.Endpoints = replaceTasks(c.port.GetEndpoints(), part.GetEndpoints(), taskIDs)
		if slices.Equal(part.GetEndpoints(), c.port.GetEndpoints()) {
			next[i] = c
		}
	}
	return next, true
}

// services returns the next version of the service's entries in its networks. ok is false if they must be rebuilt.
func (s splice) services(old []*dispatchpb.MeshService) (next []*dispatchpb.MeshService, ok bool) {
	if !s.isPossible() || slices.ContainsFunc(old, s.dependsOnAllTasks) {
		return nil, false
	}
	var witnesses []string
	for _, entry := range old {
		witnesses = append(witnesses, witnessOf(entry.GetEndpoints(), s.changed))
	}
	sample, taskIDs := s.sample(witnesses)
	if next = servicesOf(sample, s.serviceID); len(next) != len(old) {
		return nil, false
	}
	for i, entry := range old {
		part, e := next[i], protocopy.Shallow(entry)
		e.Endpoints, e.Unready = part.GetEndpoints(), part.GetUnready()
		if !proto.Equal(e, part) || !hasTask(part.GetEndpoints(), witnesses[i]) {
			return nil, false
		}
		part.Endpoints = replaceTasks(entry.GetEndpoints(), part.GetEndpoints(), taskIDs)
		part.Unready = replaceTasks(entry.GetUnready(), part.GetUnready(), taskIDs)
		if slices.Equal(part.GetEndpoints(), entry.GetEndpoints()) && slices.Equal(part.GetUnready(), entry.GetUnready()) {
			next[i] = entry
		}
	}
	return next, true
}

// dependsOnAllTasks reports whether tasks contribute more than endpoints to an entry: the addresses in a network policy,
// or a network or an alias that the service's spec does not have.
func (s splice) dependsOnAllTasks(entry *dispatchpb.MeshService) bool {
	svc, _ := s.view.Service(s.serviceID)
	n, _ := s.view.Network(entry.GetNetworkId())
	isDeclared := slices.ContainsFunc(svc.GetSpec().GetTask().GetNetworks(), func(a *clusterpb.AttachmentSpec) bool {
		return a.GetNetwork() == n.GetSpec().GetName() && slices.Equal(a.GetAliases(), entry.GetAliases())
	})
	return !isDeclared || entry.GetGuarded() || len(svc.GetSpec().GetTaskPolicies()) > 0
}

// sample returns a view in which the service has only the changed tasks and the witnesses, and their sorted IDs.
func (s splice) sample(witnesses []string) (sample View, taskIDs []string) {
	taskIDs = slices.AppendSeq(slices.Clone(witnesses), maps.Keys(s.changed))
	slices.Sort(taskIDs)
	taskIDs = slices.Compact(taskIDs)
	var tasks []*clusterpb.Task
	for _, id := range taskIDs {
		if t, _ := s.view.Task(id); !isHistory(t) {
			tasks = append(tasks, t)
		}
	}
	return currentView{s.view, map[string][]*clusterpb.Task{s.serviceID: tasks}}, taskIDs
}

// witnessOf returns the ID of the first unchanged task in a list, or "".
func witnessOf[E taskEndpoint](list []E, changed map[string]struct{}) string {
	for _, e := range list {
		if _, isChanged := changed[e.GetTaskId()]; !isChanged {
			return e.GetTaskId()
		}
	}
	return ""
}

func hasTask[E taskEndpoint](list []E, taskID string) bool {
	return slices.ContainsFunc(list, func(e E) bool { return e.GetTaskId() == taskID })
}

// replaceTasks returns old with the endpoints of the given tasks taken from part. All three lists are ordered by task ID.
// Unchanged endpoints keep their pointers.
func replaceTasks[E taskEndpoint](old, part []E, taskIDs []string) []E {
	list := make([]E, 0, len(old)+len(part))
	for _, id := range taskIDs {
		var before, was, now []E
		before, was, old = cutTask(old, id)
		_, now, part = cutTask(part, id)
		if slices.EqualFunc(was, now, func(a, b E) bool { return proto.Equal(a, b) }) {
			now = was
		}
		list = append(append(list, before...), now...)
	}
	return append(list, old...)
}

// cutTask splits a list that is ordered by task ID around the endpoints of one task.
func cutTask[E taskEndpoint](list []E, taskID string) (before, own, after []E) {
	start := sort.Search(len(list), func(i int) bool { return list[i].GetTaskId() >= taskID })
	end := sort.Search(len(list), func(i int) bool { return list[i].GetTaskId() > taskID })
	return list[:start], list[start:end], list[end:]
}
