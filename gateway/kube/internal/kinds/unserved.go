package kinds

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Unserved returns one sentence that explains why a resource is not served. name is a kind or a plural name.
func Unserved(version schema.GroupVersion, name string) string {
	subject := fmt.Sprintf("%s (%s)", name, version)
	lower := strings.ToLower(name)
	is := func(singular string) bool { return lower == singular || lower == singular+"s" }
	served, known := find(func(r *Resource) bool { return r.Plural == lower || r.Singular() == lower })
	switch {
	case version.Group == "apiextensions.k8s.io", version.Group == "apiregistration.k8s.io":
		return subject + " is not supported: muster has no custom resources or extension API servers"
	case version.Group == "admissionregistration.k8s.io":
		return subject + " is not supported: muster has no admission webhooks or admission policies"
	case !builtIn(version.Group):
		return subject + " is a custom resource, and muster has no custom resources"
	case known:
		return fmt.Sprintf("%s is not served: use kind %s with apiVersion %s", subject, served.Kind, served.GroupVersion())
	case is("replicationcontroller"):
		return subject + " is not supported: use a Deployment"
	}
	return subject + " is not among the Kubernetes resources that muster supports"
}

// builtIn reports whether kube-apiserver itself serves or once served the group.
func builtIn(group string) bool {
	prefix, ok := strings.CutSuffix(group, ".k8s.io")
	if !ok {
		return !strings.Contains(group, ".")
	}
	return !slices.Contains([]string{"gateway.networking", "snapshot.storage", "autoscaling"}, prefix)
}
