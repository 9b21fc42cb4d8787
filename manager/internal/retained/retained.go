// Package retained finds the networks and volumes that pruning must keep for a rollback of a service or a stack.
package retained

import (
	"cmp"
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Networks returns the names of the networks that services use now, or would use after a rollback.
func Networks(st *state.State) map[string]bool {
	names := make(map[string]bool)
	for _, svc := range versions(st) {
		for _, a := range svc.GetSpec().GetTask().GetNetworks() {
			names[a.GetNetwork()] = true
		}
	}
	return names
}

// Volumes returns the names of the volumes that services use now, or would use after a rollback.
func Volumes(st *state.State) map[string]bool {
	names := make(map[string]bool)
	for _, svc := range versions(st) {
		for t := range spec.NextTasks(svc, tasksOf(st, svc), st.Nodes()) {
			node, _ := st.Node(cmp.Or(t.GetNodeId(), t.GetSlotNodeId()))
			for _, name := range spec.VolumesOf(t, node) {
				names[name] = true
			}
		}
	}
	return names
}

// tasksOf returns the tasks of a service. A removed global service has none, so each node gets a placeholder.
func tasksOf(st *state.State, svc *clusterpb.Service) iter.Seq[*clusterpb.Task] {
	if svc.GetId() != "" || !spec.IsGlobal(svc.GetSpec()) {
		return st.TasksOf(svc.GetId())
	}
	var tasks []*clusterpb.Task
	for n := range st.Nodes() {
		tasks = append(tasks, &clusterpb.Task{SlotNodeId: n.GetId()})
	}
	return slices.Values(tasks)
}

// versions returns each service as it is, and as each rollback would leave it. A removed service has no ID.
func versions(st *state.State) (list []*clusterpb.Service) {
	for svc := range st.Services() {
		list = append(list, svc)
		for _, earlier := range svc.GetHistory() {
			list = append(list, &clusterpb.Service{Id: svc.GetId(), Spec: earlier.GetSpec(), Autoscale: svc.GetAutoscale()})
		}
	}
	for record := range state.Stacks(st) {
		for _, revision := range record.GetRevisions() {
			for _, declared := range revision.GetObjects().GetServices() {
				live, _ := st.ServiceByName(declared.GetSpec().GetName())
				scaling := &clusterpb.Autoscale{Policy: cmp.Or(declared.GetAutoscale(), live.GetAutoscale().GetPolicy())}
				list = append(list, &clusterpb.Service{Id: live.GetId(), Spec: declared.GetSpec(), Autoscale: scaling})
			}
		}
	}
	return list
}
