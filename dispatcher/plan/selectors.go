package plan

import (
	"maps"
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// markSelecting marks the balancers and network policies whose selectors match a task of a dirty service. It checks
// both the earlier and the later state. A policy depends only on the addresses and labels of tasks, so for policies it
// checks only the services in d.clients.
func (d *dirtySet) markSelecting(before, now View) {
	changed := slices.Collect(maps.Keys(d.services))
	for _, v := range []View{before, now} {
		for _, id := range changed {
			if svc, ok := v.Service(id); ok {
				d.markBalancers(v, svc)
			}
		}
		for id := range d.clients {
			if svc, ok := v.Service(id); ok {
				d.markPolicies(v, svc)
			}
		}
	}
}

func (d *dirtySet) markBalancers(v View, svc *clusterpb.Service) {
	for b := range state.StackBalancers(stateOf(v), stack.Of(svc.GetSpec())) {
		d.markIfAny(b.GetId(), v, svc, func(t *clusterpb.Task) bool {
			return len(b.GetSpec().GetAddresses()) > 0 || spec.BalancerSelects(b.GetSpec(), svc.GetSpec(), t)
		})
	}
}

func (d *dirtySet) markPolicies(v View, client *clusterpb.Service) {
	// Allow-list entries that use a selector are indexed under the empty service name.
	for guarded := range v.ServicesCalledBy("") {
		d.markIfAny(guarded.GetId(), v, client, func(t *clusterpb.Task) bool {
			return slices.ContainsFunc(kubepod.Callers(guarded.GetSpec()), func(c *clusterpb.Caller) bool {
				return spec.Selects(c.GetTasks(), client.GetSpec(), t)
			})
		})
	}
}

// markIfAny marks the object with that ID if it selects an unfinished task of svc.
func (d *dirtySet) markIfAny(id string, v View, svc *clusterpb.Service, selects func(*clusterpb.Task) bool) {
	if _, marked := d.services[id]; marked {
		return
	}
	for t := range v.TasksOf(svc.GetId()) {
		if !lifecycle.Ended(t.GetStatus().GetState()) && selects(t) {
			d.services[id] = struct{}{}
			return
		}
	}
}
