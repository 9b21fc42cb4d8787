package kubeapi

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// recordTrust stores whether the change's Namespace trusts its bindings, and reports whether the change turns that on.
// Only the write that adds the annotation can do so. Otherwise an admin's label would confirm another user's annotation.
func recordTrust(st *state.State, c *raftpb.ChangeStack, caller *clusterpb.User) (enabled bool, warnings []string, err error) {
	i := slices.IndexFunc(c.GetDocuments(), func(d *clusterpb.Document) bool { return d.GetResource() == kuberbac.Namespaces })
	if i < 0 {
		return false, nil, nil
	}
	d := c.GetDocuments()[i]
	old, _ := state.Document(st, state.DocumentID(c.GetName(), d))
	switch requested, trusted := kuberbac.RequestsTrust(d), old.GetAuthor().GetTrustsBindings(); {
	case requested == trusted:
		d.Author = old.GetAuthor()
		return false, nil, nil
	case trusted:
		d.Author = nil
		return false, nil, access.CheckAdmin(caller, "removing the annotation "+kuberbac.TrustAnnotation)
	case !access.IsAdmin(caller) || kuberbac.RequestsTrust(old) || !feature.TrustedBindings.In(st.Cluster()):
		return false, []string{kuberbac.IgnoredTrust(c.GetName())}, nil
	}
	d.Author = &clusterpb.Author{TrustsBindings: true}
	return true, nil, nil
}

// trustWarnings names the accounts that a write leaves bound but untrusted. Package authz rejects such a write unless the
// caller is an admin or a trusted account.
func trustWarnings(before, after *state.State) (warnings []string) {
	old := accounts.Policy(before)
	next := accounts.Policy(after)
	for _, l := range old.Lapses(next) {
		if l.StillBound {
			warnings = append(warnings, fmt.Sprintf("this change leaves service account %s/%s untrusted in namespace %s: %s",
				l.Account.Namespace, l.Account.Name, l.Namespace, next.Remedy(l.Account, l.Namespace)))
		}
	}
	return warnings
}

// guardSources keeps the ConfigMaps and Secrets of other authors away from the accounts that only admins may use. Package
// authz protects the sources of existing workloads, but a hook's Job exists only during an upgrade. It records the
// authors in every namespace, because an admin can make any of them trust its bindings later.
func guardSources(st *state.State, c *raftpb.ChangeStack, caller *clusterpb.User) error {
	policy := accounts.Policy(st)
	if a, isPod := kuberbac.AccountOf(caller); access.IsAdmin(caller) || isPod && policy.Reserves(a) {
		return checkSourceAuthors(st, policy, c)
	}
	for _, d := range c.GetDocuments() {
		if kubepod.IsSource(d) {
			d.Author = &clusterpb.Author{Role: kuberbac.RoleIn(caller, "")}
		}
	}
	return nil
}

func checkSourceAuthors(st *state.State, policy *kuberbac.Policy, c *raftpb.ChangeStack) error {
	for _, put := range c.GetServices() {
		spec, owner := put.GetSpec(), kubename.Owner(put.GetSpec().GetLabels())
		a, isPod := accounts.Of(st, spec.GetName(), spec.GetLabels(), spec.GetTask())
		i := slices.IndexFunc(c.GetDocuments(), func(d *clusterpb.Document) bool { return d.GetResource()+"/"+d.GetName() == owner })
		if i < 0 || !isPod || !policy.Reserves(a) {
			continue
		}
		if source := foreignSource(st, c.GetName(), c.GetDocuments()[i]); source != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("%s runs as the trusted service account %s, and reads %s, which was written by "+
				"a user other than an admin: an admin must review it, delete it, and create it again", owner, a.Name, source))
		}
	}
	return nil
}

// foreignSource returns a ConfigMap or Secret of a workload for which [guardSources] has recorded an author, or "".
func foreignSource(st *state.State, namespace string, workload *clusterpb.Document) string {
	for _, source := range kubepod.Sources(workload) {
		if d, _ := state.Document(st, namespace+"/"+source); d.GetAuthor() != nil {
			return source
		}
	}
	return ""
}
