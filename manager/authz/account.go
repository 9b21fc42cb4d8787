package authz

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/manager/internal/privilege"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// checkAction checks a request of a service account against the account's bindings.
func (s *Scope) checkAction(action *kubepb.Action) error {
	if a, ok := kuberbac.AccountOf(s.user); ok && accounts.Policy(s.st).Allows(a, action) {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage("no binding allows it")
}

// unheldPrivilege is like [privilege.Of], but also names the spec's service account if that account has rights that the
// user does not hold. A user who controls the task's code can read the account's token.
func (s *Scope) unheldPrivilege(service access.Object, t *clusterpb.TaskSpec) string {
	if s.isTrusted(service.Labels[stack.Label]) {
		return ""
	}
	return cmp.Or(privilege.Of(s.st, service.Name, t), s.unheldAccount(service, t))
}

// unheldAccount describes the spec's service account if it has rights that the user does not hold, or returns "".
func (s *Scope) unheldAccount(service access.Object, t *clusterpb.TaskSpec) string {
	if a, ok := accounts.Of(s.st, service.Name, service.Labels, t); ok {
		if right := accounts.Policy(s.st).Unheld(s.user, a); right != "" {
			return fmt.Sprintf("the service account %s, which has rights that the user does not hold, such as %s,", a.Name, right)
		}
	}
	return ""
}

// checkNewRun treats another run of a trusted account's job like a new Job. For other accounts, a run is only a restart.
func (s *Scope) checkNewRun(old, next *clusterpb.Service) error {
	o, task := serviceObject(next), next.GetSpec().GetTask()
	a, hasAccount := accounts.Of(s.st, o.Name, o.Labels, task)
	isNewRun := next.GetJob().GetLastNumber() > old.GetJob().GetLastNumber()
	if !isNewRun || !hasAccount || !accounts.Policy(s.st).Reserves(a) {
		return nil
	}
	return s.adminOnly(o, s.unheldAccount(o, task))
}

// isTrusted reports whether the user is a service account that only its bindings limit in a namespace.
func (s *Scope) isTrusted(namespace string) bool {
	a, isPod := kuberbac.AccountOf(s.user)
	return isPod && accounts.Policy(s.st).Trusts(a, namespace)
}

// checkPrivileged is [access.CheckAdmin] for an action within a namespace. A service account cannot be an admin, but it
// can be trusted.
func (s *Scope) checkPrivileged(namespace, action string) error {
	a, isPod := kuberbac.AccountOf(s.user)
	if !isPod || namespace == "" {
		return access.CheckAdmin(s.user, action)
	}
	if s.isTrusted(namespace) {
		return nil
	}
	remedy := accounts.Policy(s.st).Remedy(a, namespace)
	return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("permission denied: %s needs a trusted binding: %s", action, remedy))
}

// checkLapses rejects a change that takes an admin's trust from an account, for example by binding it to another role.
func checkLapses(d diff, touched []state.Ref) error {
	if !slices.ContainsFunc(touched, func(ref state.Ref) bool { return ref.Kind == state.KindDocument }) {
		return nil
	}
	return checkEach(accounts.Policy(d.before.st).Lapses(accounts.Policy(d.after.st)), func(l kuberbac.Lapse) error {
		account := "a service account of another namespace"
		if access.Allows(d.before.user, access.ReadStack, access.Stack(l.Account.Namespace)) {
			account = fmt.Sprintf("service account %s/%s", l.Account.Namespace, l.Account.Name)
		}
		return d.before.checkPrivileged(l.Namespace, fmt.Sprintf("a change that leaves %s untrusted in namespace %s, "+
			"where %s requires that admins wrote all of the account's roles and bindings,", account, l.Namespace, kuberbac.TrustAnnotation))
	})
}

// checkTrustedBindings protects a namespace that trusts its bindings, the roles and bindings that admins wrote there, and
// their accounts. Otherwise a deployer could remove a binding, take the account's token, and wait for an admin to apply
// the binding again. next is nil if the document is deleted.
func (s *Scope) checkTrustedBindings(old, next *clusterpb.Document) error {
	if old.GetAuthor() == nil && old.GetResource() != kuberbac.ServiceAccounts { // the others are trusted through their author
		return nil
	}
	removesTrust := next == nil && old.GetAuthor().GetTrustsBindings()
	if !removesTrust && !accounts.Policy(s.st).Protects(old.GetStack(), old.GetResource(), old.GetName()) {
		return nil
	}
	action := fmt.Sprintf("a change of %s/%s, which is trusted through %s,", old.GetResource(), old.GetName(), kuberbac.TrustAnnotation)
	return s.checkPrivileged(old.GetStack(), action)
}
