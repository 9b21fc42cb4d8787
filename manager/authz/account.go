package authz

import (
	"cmp"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// checkAction checks a request of a service account against the account's bindings.
func checkAction(s *Scope, action *kubepb.Action) error {
	if a, ok := kuberbac.AccountOf(s.user); ok && accounts.Policy(s.st).Allows(a, action) {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage("no binding allows it")
}

// unheldPrivilege is like [privilege], but also names the spec's service account if that account has rights that the
// user does not hold. A user who controls the task's code can read the account's token.
func unheldPrivilege(s *Scope, service access.Object, t *clusterpb.TaskSpec) string {
	var account string
	if a, ok := accounts.Of(s.st, service.Name, service.Labels, t); ok && !accounts.Policy(s.st).MayUse(s.user, a) {
		account = fmt.Sprintf("the service account %s, which has rights that the user does not hold,", a.Name)
	}
	return cmp.Or(privilege(s.st, service.Name, t), account)
}
