package kubeapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/kubename"
	"github.com/muster/muster/internal/kuberbac"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// endorse checks the roles and bindings of a change, and records the caller as their author.
func endorse(ctx context.Context, st *state.State, c *raftpb.ChangeStack) (warnings []string, err error) {
	if !slices.ContainsFunc(c.GetDocuments(), func(d *clusterpb.Document) bool { return slices.Contains(kuberbac.Resources(), d.GetResource()) }) {
		return nil, nil
	}
	if format.Of(st.Cluster()) < format.Fourth {
		return []string{"roles and bindings grant nothing until the cluster's upgrade is complete: apply them again then"}, nil
	}
	author := &clusterpb.User{Grants: []*clusterpb.Grant{{Role: access.Admin}}}
	if caller := call.From(ctx); caller.Kind == call.Person {
		if author, err = accounts.Caller(st, caller.CredentialID, time.Now()); err != nil {
			return nil, err
		}
	}
	before := accounts.Policy(st)
	for _, d := range c.GetDocuments() {
		if err := before.Endorse(author, c.GetName(), d); err != nil {
			return nil, err
		}
	}
	next, err := raftstore.DryRun(st, state.ChangeStack(c))
	if err != nil {
		return nil, err
	}
	after, limited := accounts.Policy(next), before.Limited(c.GetName())
	for _, name := range after.Limited(c.GetName()) {
		if !slices.Contains(limited, name) {
			warnings = append(warnings, name+" grants only the rules that its author held: to grant all rules, delete it and create it again")
		}
	}
	return append(warnings, promotedWorkloads(st, author, before, after)...), nil
}

// promotedWorkloads warns about the workloads that gain rights beyond those of a user who could change them until now.
func promotedWorkloads(st *state.State, author *clusterpb.User, before, after *kuberbac.Policy) (warnings []string) {
	users := claims.Users(st)
	for svc := range st.Services() {
		a, isPod := accounts.Of(st, svc.GetSpec().GetName(), svc.GetSpec().GetLabels(), svc.GetSpec().GetTask())
		if !isPod || !access.Allows(author, access.ReadStack, access.Stack(a.Namespace)) {
			continue
		}
		if slices.ContainsFunc(users, func(u *clusterpb.User) bool {
			return access.Allows(u, access.DeployStack, access.Stack(a.Namespace)) && !after.MayUse(u, a) && before.MayUse(u, a)
		}) {
			warnings = append(warnings, fmt.Sprintf("%s in namespace %s gains these rights, and a user who does not hold them may have written it: "+
				"review it, and replace its pods", kubename.Owner(svc.GetSpec().GetLabels()), a.Namespace))
		}
	}
	return warnings
}
