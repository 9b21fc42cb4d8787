// Package accounts reads the rights of Kubernetes' service accounts from the state. See manager/authz/DESIGN.md.
package accounts

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

type parsedPolicy struct {
	documents []*clusterpb.Document
	policy    *kuberbac.Policy
}

//nolint:gochecknoglobals // the last result of a pure function, which every call of a pod needs
var lastPolicy atomic.Pointer[parsedPolicy]

// Policy returns the policy of a state's roles, bindings and namespaces.
func Policy(st *state.State) *kuberbac.Policy {
	var documents []*clusterpb.Document
	for _, resource := range append(kuberbac.Resources(), kuberbac.Namespaces) {
		documents = slices.AppendSeq(documents, state.DocumentsOf(st, resource))
	}
	last := lastPolicy.Load()
	if last == nil || !slices.Equal(last.documents, documents) { // stored documents are immutable
		last = &parsedPolicy{documents, kuberbac.New(documents)}
		lastPolicy.Store(last)
	}
	return last.policy
}

// Of returns the account of a task spec, given the name and the labels of its service. The tasks of a removed service
// keep their account until they stop. Such a service has no labels, but its stack still lists it.
func Of(st *state.State, service string, labels map[string]string, t *clusterpb.TaskSpec) (kuberbac.Account, bool) {
	a := kuberbac.Account{Namespace: labels[stack.Label], Name: t.GetServiceAccount().GetName()}
	if a.Name == "" || a.Namespace != "" {
		return a, a.Name != ""
	}
	isService := func(ref *clusterpb.ObjectRef) bool { return ref.GetKind() == stack.Service && ref.GetName() == service }
	for record := range state.Stacks(st) {
		if record.GetDocumentsVersion() != 0 && slices.ContainsFunc(record.GetRetired(), isService) {
			return kuberbac.Account{Namespace: record.GetId(), Name: a.Name}, true
		}
	}
	return a, false
}

// Caller returns the owner of a credential, and Unauthenticated if the credential is not valid. For the ID of a pod's
// task, it returns a user that represents the pod's service account.
func Caller(st *state.State, credentialID string, now time.Time) (*clusterpb.User, error) {
	if !kuberbac.IsPodCredential(credentialID) {
		u := state.UsersOf(st).Owner(credentialID)
		return u, cmp.Or(trust.CheckLogin(u, credentialID, now), access.CheckCredential(u, credentialID, now))
	}
	t, _ := st.Task(credentialID)
	svc, _ := st.Service(t.GetServiceId())
	a, ok := Of(st, t.GetServiceName(), svc.GetSpec().GetLabels(), t.GetSpec())
	switch {
	case !ok || lifecycle.Ended(t.GetStatus().GetState()):
		return nil, errdefs.ErrUnauthenticated.WithMessage("the token's pod has ended")
	case svc == nil && Policy(st).Reserves(a): // a deployer may have started the pod before the account was bound
		return nil, errdefs.ErrUnauthenticated.WithMessage("the workload of the token's pod was deleted")
	case a.Name != "default" && !state.HasDocument(st, a.Namespace, "serviceaccounts/"+a.Name):
		return nil, errdefs.ErrUnauthenticated.WithMessage(fmt.Sprintf("service account %s/%s does not exist", a.Namespace, a.Name))
	}
	// The daemon has checked the expiry of the token itself.
	credential := &clusterpb.Credential{Id: credentialID, ExpiresAt: timestamppb.New(now.Add(access.DefaultTTL))}
	return user(st, a, credential), nil
}

// User returns a user that represents an account, to predict the decisions on the calls of its pods.
func User(st *state.State, a kuberbac.Account) *clusterpb.User {
	return user(st, a, &clusterpb.Credential{Id: id.New()})
}

func user(st *state.State, a kuberbac.Account, credential *clusterpb.Credential) *clusterpb.User {
	return &clusterpb.User{Name: a.String(), Grants: Policy(st).UserGrants(a), Credentials: []*clusterpb.Credential{credential}}
}
