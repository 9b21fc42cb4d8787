// Package restriction keeps a volume as restricted as the tasks that have written to it. See DESIGN.md.
package restriction

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/internal/volume/restrict"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/manager/internal/privilege"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// Writers returns the services whose restrictions apply to a volume, ordered by name. It includes those that [Controller]
// has not stored yet. The volume need not exist.
//
// It omits no stored writer, so that a change cannot lift the restriction that it is checked against.
func Writers(st *state.State, name string) []*clusterpb.RestrictedWriter {
	known := knownWriters(st, name)
	return normalize(slices.Concat(known, activeWriters(known, usesOf(st, name, known))))
}

// nextWriters is like [Writers], but judges a service that still declares the mount by its present settings. An admin may
// have reduced them.
func nextWriters(st *state.State, name string) []*clusterpb.RestrictedWriter {
	known := knownWriters(st, name)
	uses := usesOf(st, name, known)
	former := slices.DeleteFunc(slices.Clone(known), func(w *clusterpb.RestrictedWriter) bool {
		return slices.ContainsFunc(uses, func(u use) bool { return u.isDeclared && u.writer.GetService() == w.GetService() })
	})
	return normalize(slices.Concat(former, activeWriters(known, uses)))
}

func knownWriters(st *state.State, name string) []*clusterpb.RestrictedWriter {
	if record, recorded := state.VolumeRestriction(st, name); recorded {
		return record.GetWriters()
	}
	return originalWriters(st, name)
}

// activeWriters omits a guest: a service that an admin lets into the open volume of a less restricted service.
func activeWriters(known []*clusterpb.RestrictedWriter, uses []use) (writers []*clusterpb.RestrictedWriter) {
	for _, u := range uses {
		if isGuest := len(known) == 0 && slices.ContainsFunc(uses, u.isStricterThan); !isGuest {
			writers = append(writers, u.writer)
		}
	}
	return writers
}

// NeedsAdmin reports whether a volume's data is closed to the deployers of its writers' stacks. A copy of such a volume
// gets [restrict.AdminLabel].
func NeedsAdmin(st *state.State, name string) bool {
	return HasLabel(st, name) || slices.ContainsFunc(Writers(st, name), func(w *clusterpb.RestrictedWriter) bool {
		deployer := &clusterpb.User{Grants: []*clusterpb.Grant{{Role: access.Deployer, Stack: w.GetStack()}}}
		return Binds(st, w, deployer)
	})
}

// HasLabel reports whether a volume has [restrict.AdminLabel].
func HasLabel(st *state.State, name string) bool {
	if v, defined := st.Volume(name); defined {
		return restrict.IsAdminOnly(v.GetSpec().GetLabels())
	}
	return slices.ContainsFunc(state.VolumeHolders(st, name), func(n *clusterpb.Node) bool {
		return restrict.IsAdminOnly(volume.On(n, name).GetSpec().GetLabels())
	})
}

// Binds reports whether a writer's restriction applies to a user who is neither an admin nor a trusted account.
func Binds(st *state.State, w *clusterpb.RestrictedWriter, u *clusterpb.User) bool {
	account := kuberbac.Account{Namespace: w.GetStack(), Name: w.GetAccount()}
	if own, isPod := kuberbac.AccountOf(u); isPod && own == account {
		return false
	}
	return w.GetAdminOnly() || !accounts.Policy(st).MayUse(u, account)
}

// writerOf describes the restriction of a task spec, given the name and the labels of its service.
func writerOf(st *state.State, service string, labels map[string]string, t *clusterpb.TaskSpec) *clusterpb.RestrictedWriter {
	w := &clusterpb.RestrictedWriter{Service: service, Stack: labels[stack.Label], AdminOnly: privilege.Of(st, service, t) != ""}
	a, hasAccount := accounts.Of(st, service, labels, t)
	if w.GetAdminOnly() || !hasAccount {
		return w
	}
	if policy := accounts.Policy(st); !policy.MayUse(new(clusterpb.User), a) {
		// The bindings may be deleted together with the workload, so the record states whether only admins held them.
		operator := &clusterpb.User{Grants: []*clusterpb.Grant{{Role: access.Operator}}}
		w.Stack, w.Account, w.AdminOnly = a.Namespace, a.Name, !policy.MayUse(operator, a)
	}
	return w
}

func writerOfSpec(st *state.State, s *clusterpb.ServiceSpec) *clusterpb.RestrictedWriter {
	return writerOf(st, s.GetName(), s.GetLabels(), s.GetTask())
}

func writerOfTask(st *state.State, t *clusterpb.Task) *clusterpb.RestrictedWriter {
	labels := t.GetRemovedService().GetLabels()
	if svc, exists := st.Service(t.GetServiceId()); exists {
		labels = svc.GetSpec().GetLabels()
	} else if labels == nil {
		labels = t.GetServiceLabels()
	}
	return writerOf(st, t.GetServiceName(), labels, t.GetSpec())
}

func isRestricted(w *clusterpb.RestrictedWriter) bool { return strictness(w) > 0 }

// strictness orders writers: unrestricted, restricted by an account's rights, and admin-only.
func strictness(w *clusterpb.RestrictedWriter) int {
	switch {
	case w.GetAdminOnly():
		return 2
	case w.GetAccount() != "":
		return 1
	}
	return 0
}

// normalize sorts writers, and removes the unrestricted and the repeated ones.
func normalize(writers []*clusterpb.RestrictedWriter) []*clusterpb.RestrictedWriter {
	writers = slices.DeleteFunc(writers, func(w *clusterpb.RestrictedWriter) bool { return !isRestricted(w) })
	slices.SortFunc(writers, func(a, b *clusterpb.RestrictedWriter) int {
		return cmp.Or(cmp.Compare(a.GetService(), b.GetService()), cmp.Compare(a.GetStack(), b.GetStack()),
			cmp.Compare(a.GetAccount(), b.GetAccount()), cmp.Compare(strictness(a), strictness(b)))
	})
	return slices.CompactFunc(writers, isSame)
}

func isSame(a, b *clusterpb.RestrictedWriter) bool { return proto.Equal(a, b) }
