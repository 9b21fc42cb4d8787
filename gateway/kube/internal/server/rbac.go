package server

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kuberbac"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// account returns the caller's service account, if the caller is a pod.
func (r *request) account() (kuberbac.Account, bool) {
	a, _ := kuberbac.ParseAccount(r.user())
	return a, kuberbac.IsPodCredential(r.Header.Get(kubename.CredentialHeader))
}

// action describes the request in the terms of roles.
func (r *request) action() *kubepb.Action {
	a := &kubepb.Action{Verb: r.verb, Group: r.resource.Group, Resource: path.Join(r.resource.Plural, r.subresource), Namespace: r.stack(), Name: r.name}
	switch {
	case r.isStream() && r.subresource != "log":
		a.Verb = verbCreate // a WebSocket starts with GET, but is not a read
	case r.name == "" && r.resource.Group != metricsGroup && (r.verb == verbList || r.verb == verbWatch):
		if sel, err := r.parseSelection(); err == nil && sel.FieldSelector != nil {
			a.Name, _ = sel.FieldSelector.RequiresExactMatch("metadata.name")
		}
	}
	return a
}

func (r *request) forbid(a *kubepb.Action) error {
	return apierrors.NewForbidden(r.resource.GroupResource(), a.GetName(), errors.New(describeDenial(r.user(), a)))
}

// authorizeAccount has the leader check an action against the caller's bindings, if the caller is a pod. The leader's
// other checks limit a pod only by namespace, so every request must pass this one first.
func (s *Server) authorizeAccount(ctx context.Context, r *request, action *kubepb.Action) error {
	if _, isPod := r.account(); !isPod {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	granted, err := s.store.AuthorizeRead(ctx, &kubepb.AuthorizeRequest{Action: action})
	switch {
	case errdefs.IsPermissionDenied(err):
		return r.forbid(action)
	case err != nil:
		return err
	}
	return s.cache.AwaitIndex(ctx, granted.GetIndex())
}

// authorizePath authorizes a request that is not for a resource. Such paths reveal no object, so the cache's policy is
// enough to allow them, and discovery works without a leader.
func (s *Server) authorizePath(ctx context.Context, r *request) error {
	action := &kubepb.Action{Verb: strings.ToLower(r.Method), Path: r.URL.Path}
	if a, isPod := r.account(); !isPod || s.policy().Allows(a, action) {
		return nil
	}
	return s.authorizeAccount(ctx, r, action)
}

func (s *Server) policy() (p *kuberbac.Policy) {
	s.cache.Read(func(state cache.Snapshot) { p = state.Policy })
	return p
}

// authorizeEffects checks the effects of an update that need another verb. A patch can create its object, and an object
// is deleted together with its owner.
func (e *edit) authorizeEffects(ctx context.Context, t *transaction, obj kinds.Object) error {
	isNew := func(owner metav1.OwnerReference) bool {
		return len(otherOwners(t.live, owner.UID)) == len(t.live.GetOwnerReferences())
	}
	action := e.action()
	switch {
	case e.verb == verbCreate:
		return nil
	case t.live == nil:
		action.Verb = verbCreate
	case slices.ContainsFunc(obj.GetOwnerReferences(), isNew):
		action.Verb = verbDelete
	default:
		return nil
	}
	return t.server.authorizeAccount(ctx, e.request, action)
}

// checkRevocation returns an error if a pod's open request has lost its account or its binding. The daemon cancels the
// request when the pod ends.
func (r *request) checkRevocation(state cache.Snapshot, action *kubepb.Action) error {
	switch a, isPod := r.account(); {
	case !isPod:
	case state.Entry(view.Key{Resource: kinds.ServiceAccounts, Namespace: a.Namespace, Name: a.Name}) == nil:
		return apierrors.NewUnauthorized("the service account was deleted")
	case !state.Policy.Allows(a, action):
		return r.forbid(action)
	}
	return nil
}

// untilRevoked returns a context that is canceled when [request.checkRevocation] fails.
func (s *Server) untilRevoked(ctx context.Context, r *request) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if _, isPod := r.account(); isPod {
		action := r.action()
		go func() {
			defer cancel()
			_ = s.cache.Await(ctx, func(state cache.Snapshot) bool { return r.checkRevocation(state, action) != nil }) // fails once the request has ended
		}()
	}
	return ctx, cancel
}
