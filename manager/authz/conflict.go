package authz

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/manager/internal/accounts"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// NewConflicts returns a warning for each conflict that a write has created. In a conflict, a binding allows a service
// account a request that the protection of a privileged workload rejects.
func NewConflicts(before, after *state.State, r *kubepb.WriteDocumentsRequest) (warnings []string) {
	for _, svc := range affectedServices(after, r) {
		found := conflicts(after, svc)
		if old, existed := before.ServiceByName(svc.GetSpec().GetName()); existed && len(found) > 0 {
			known := conflicts(before, old)
			found = slices.DeleteFunc(found, func(c string) bool { return slices.Contains(known, c) })
		}
		warnings = append(warnings, found...)
	}
	slices.Sort(warnings)
	return warnings
}

func affectedServices(st *state.State, r *kubepb.WriteDocumentsRequest) (services []*clusterpb.Service) {
	changesPolicy := slices.ContainsFunc(slices.Concat(r.GetPut(), r.GetDelete()), func(d *clusterpb.Document) bool {
		return d.GetResource() == kuberbac.Namespaces || slices.Contains(kuberbac.Resources(), d.GetResource())
	})
	switch {
	case changesPolicy && r.GetStack() == "":
		return slices.Collect(st.Services())
	case changesPolicy:
		return state.StackServices(st, r.GetStack())
	}
	for _, declared := range r.GetObjects().GetServices() {
		if svc, ok := st.ServiceByName(declared.GetSpec().GetName()); ok {
			services = append(services, svc)
		}
	}
	return services
}

func conflicts(st *state.State, svc *clusterpb.Service) (found []string) {
	namespace, owner := stack.Of(svc.GetSpec()), kubename.Owner(svc.GetSpec().GetLabels())
	workload, ok := state.Document(st, namespace+"/"+owner)
	if !ok {
		return nil
	}
	policy := accounts.Policy(st)
	sources := sync.OnceValue(func() []string { return kubepod.Sources(workload) }) // most namespaces have no writer
	for _, a := range policy.Writers(namespace) {
		request := requestFor(policy, a, workload, sources())
		if request == "" {
			continue
		}
		s := NewScope(st, accounts.User(st, a))
		if reason := s.unheldPrivilege(serviceObject(svc), svc.GetSpec().GetTask()); reason != "" {
			found = append(found, fmt.Sprintf("service account %s/%s cannot %s, although a binding allows it, because %s has %s: %s",
				a.Namespace, a.Name, request, owner, strings.TrimSuffix(reason, ","), policy.Remedy(a, namespace)))
		}
	}
	return found
}

// requestFor describes a request that an account's bindings allow, and that can choose the code of a workload. It
// returns "" if there is none.
func requestFor(policy *kuberbac.Policy, a kuberbac.Account, workload *clusterpb.Document, sources []string) string {
	allows := func(group, resource, name string, verbs ...string) bool {
		return slices.ContainsFunc(verbs, func(verb string) bool {
			return policy.Allows(a, &kubepb.Action{Verb: verb, Group: group, Resource: resource, Namespace: workload.GetStack(), Name: name})
		})
	}
	for _, source := range sources {
		resource, name, _ := strings.Cut(source, "/")
		if allows("", resource, name, "create", "update", "patch", "delete") {
			return "write " + source
		}
	}
	mayEdit := func(group string) bool {
		return allows(group, workload.GetResource(), workload.GetName(), "update", "patch")
	}
	switch {
	case allows("", "pods/exec", "", "create"):
		return "exec into a pod"
	case mayEdit("apps") || mayEdit("batch"):
		return "change a pod template other than for a restart"
	}
	return ""
}
