package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kuberbac"
)

// namespaceContent returns the stored objects in a namespace, except those that are generated for a workload.
func (s *Server) namespaceContent(namespace string) (list []kinds.Object) {
	s.cache.Read(func(state cache.Snapshot) { list = state.Objects(namespace) })
	return slices.DeleteFunc(list, func(obj kinds.Object) bool { return !kinds.Of(obj).Namespaced || kinds.Of(obj).ReadOnly })
}

// describeFinalizers describes the first of the objects that has pending finalizers, or returns "".
func describeFinalizers(list []kinds.Object) string {
	for _, obj := range list {
		if pending := pendingFinalizers(obj); len(pending) > 0 {
			return fmt.Sprintf("%s %q (finalizers: %s)", kinds.Of(obj).Kind, obj.GetName(), strings.Join(pending, ", "))
		}
	}
	return ""
}

// warnOfIgnoredTrust repeats the leader's warning for a write that changes nothing, and so does not reach the leader.
func (t *transaction) warnOfIgnoredTrust() {
	isRequested := t.key.Resource == kinds.Namespaces && t.live.GetAnnotations()[kuberbac.TrustAnnotation] == "true"
	if isRequested && !t.server.policy().TrustsBindings(t.key.Name) {
		t.warn(kuberbac.IgnoredTrust(t.key.Name))
	}
}

// checkNamespaceDeletion protects the built-in namespaces. If the janitor may have to complete the deletion, which it does
// as root, a dry run checks that the caller may delete the whole content.
func (d *deletion) checkNamespaceDeletion(ctx context.Context) error {
	if slices.Contains(kubename.BuiltinNamespaces(), d.key.Name) {
		return apierrors.NewForbidden(d.resource.GroupResource(), d.key.Name, errors.New("this namespace may not be deleted"))
	}
	if d.user() == "" && len(pendingFinalizers(d.live)) == 0 {
		return nil
	}
	trial := d.transaction
	trial.dryRun = true
	_, err := trial.commit(ctx, translate.Write{Object: d.live, Delete: true})
	return err
}

// deleteTerminatingNamespaces continues the deletions that wait for the finalizers of a namespace's content. A namespace
// keeps its content while it has finalizers of its own.
func (s janitor) deleteTerminatingNamespaces(ctx context.Context) {
	var namespaces []kinds.Object
	s.cache.Read(func(state cache.Snapshot) { namespaces = state.List(kinds.Namespaces) })
	for _, namespace := range namespaces {
		if namespace.GetDeletionTimestamp() == nil || len(pendingFinalizers(namespace)) > 0 {
			continue
		}
		content := s.namespaceContent(namespace.GetName())
		if describeFinalizers(content) == "" {
			s.deleteObject(ctx, "delete a terminating namespace", namespace)
			continue
		}
		for _, obj := range content {
			if obj.GetDeletionTimestamp() == nil {
				s.deleteObject(ctx, "empty a terminating namespace", obj)
			}
		}
	}
}
