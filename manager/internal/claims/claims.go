// Package claims enforces scopes in cases where the caller is not the scoped user. A spec refers to
// objects by name, and a name can resolve to another team's object after the spec was authorized.
// [Check] rejects the writes that would cause this, and [Gate] keeps tasks from starting if a name resolves to such an
// object anyway. Both are pure. See manager/authz/DESIGN.md.
package claims

import (
	"cmp"
	"slices"
	"sync"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// deployers are the users who may change some services, but not all.
type deployers []*clusterpb.User

// Users returns the users of a state. It also includes one entry per OIDC group grant,
// because an OIDC user's record can expire even though the user's services keep running.
func Users(st *state.State) []*clusterpb.User {
	all := slices.Collect(state.UsersOf(st).All())
	for _, g := range st.Cluster().GetSpec().GetOidc().GetGroups() {
		all = append(all, &clusterpb.User{Grants: []*clusterpb.Grant{g.GetGrant()}})
	}
	return all
}

func deployersOf(st *state.State) deployers {
	return slices.DeleteFunc(Users(st), func(u *clusterpb.User) bool {
		return access.AllowsAll(u, access.UpdateService) || access.Check(u, access.UpdateService) != nil
	})
}

// escapes reports whether a reference takes a deployer of svc outside the deployer's scope. That is the case if the
// deployer may put the reference in a spec, but may not use the actual object that the reference resolves to. Secrets
// and configs are checked with UseVolume too, because they require the same role as volumes.
func (d deployers) escapes(svc *clusterpb.Service, reference, actual access.Object) bool {
	service, use := access.ObjectOf(event.Service, svc.GetSpec()), access.UseVolume
	if actual.Kind == event.Network {
		use = access.UseNetwork
	}
	return slices.ContainsFunc(d, func(u *clusterpb.User) bool {
		return access.Allows(u, access.UpdateService, service) && access.Allows(u, use, reference) && !access.Allows(u, use, actual)
	})
}

// lookup memoizes the queries on one state that scan all users or nodes.
type lookup struct {
	st        *state.State
	deployers func() deployers
	volumes   map[string]*clusterpb.Volume
}

func newLookup(st *state.State) lookup {
	return lookup{st, sync.OnceValue(func() deployers { return deployersOf(st) }), make(map[string]*clusterpb.Volume)}
}

// volume returns the record of a volume. If there is no record, it returns the most recently used copy, or nil if there
// is no copy either.
func (l lookup) volume(name string) *clusterpb.Volume {
	v, known := l.volumes[name]
	if !known {
		var claimed *clusterpb.Volume
		if holders := state.VolumeHolders(l.st, name); len(holders) > 0 {
			on := volume.On(holders[0], name)
			claimed = &clusterpb.Volume{Spec: on.GetSpec(), CreatedAt: on.GetCreatedAt()}
		}
		recorded, _ := l.st.Volume(name)
		v = cmp.Or(recorded, claimed)
		l.volumes[name] = v
	}
	return v
}
