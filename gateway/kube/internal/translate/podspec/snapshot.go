package podspec

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/internal/volume/policy/snapshothook"
)

// hookContainerAnnotation names the container that runs a pod's snapshot hooks. The default is the first container.
const hookContainerAnnotation = snapshothook.Prefix + "container"

// snapshotLabels converts the pod's snapshot annotations to the labels of a container. Only one container gets the hooks.
func (b *builder) snapshotLabels(c *corev1.Container) map[string]string {
	labels := snapshothook.Select(b.Template.Annotations)
	if len(labels) == 0 || len(b.spec.Containers) == 0 {
		return nil
	}
	runsHooks := c.Name == cmp.Or(labels[hookContainerAnnotation], b.spec.Containers[0].Name)
	maps.DeleteFunc(labels, func(key, _ string) bool {
		return key == hookContainerAnnotation || !runsHooks && key != snapshothook.FreezeLabel
	})
	return labels
}

func (b *builder) checkHookContainer() {
	name := b.Template.Annotations[hookContainerAnnotation]
	isNamed := func(c corev1.Container) bool { return c.Name == name }
	isSidecar := func(c corev1.Container) bool { return isNamed(c) && c.RestartPolicy != nil }
	if name != "" && !slices.ContainsFunc(b.spec.Containers, isNamed) && !slices.ContainsFunc(b.spec.InitContainers, isSidecar) {
		b.report.Reject(b.Path.Child("containers"), "the annotation %s names %q, which is not a container or sidecar of the pod", hookContainerAnnotation, name)
	}
}
