package podspec

import (
	"maps"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// minMemory is the smallest memory reservation of a container.
const minMemory = 4 << 20

// requests returns a container's requests. A request defaults to the limit.
func requests(c *corev1.Container) corev1.ResourceList {
	list := make(corev1.ResourceList)
	maps.Copy(list, c.Resources.Limits)
	maps.Copy(list, c.Resources.Requests)
	return list
}

// Amount returns a quantity of a resource in muster's unit, rounded up: billionths of a core for CPU, and otherwise
// the quantity itself. It saturates instead of overflowing.
func Amount(name corev1.ResourceName, q resource.Quantity) int64 {
	const maxCores, nanosPerMilli = 1 << 20, 1_000_000
	switch approximate := q.AsApproximateFloat64(); {
	case approximate > math.MaxInt64/2, name == corev1.ResourceCPU && approximate > maxCores:
		return math.MaxInt64 / 2
	case name == corev1.ResourceCPU:
		return q.MilliValue() * nanosPerMilli
	}
	return q.Value()
}

func (b *builder) addResources(out *clusterpb.ContainerSpec, c *corev1.Container, path *field.Path) {
	out.Limits, out.Reservations = &clusterpb.Resources{}, &clusterpb.Resources{}
	requested := requests(c)
	for _, name := range slices.Sorted(maps.Keys(requested)) {
		request, limit := Amount(name, requested[name]), Amount(name, c.Resources.Limits[name])
		at := path.Child("requests").Key(string(name))
		if limit != 0 {
			at = path.Child("limits").Key(string(name))
		}
		switch {
		case request == 0 && limit == 0:
		case name == corev1.ResourceCPU:
			out.Limits.NanoCpus, out.Reservations.NanoCpus = limit, request
		case name == corev1.ResourceMemory && limit != 0 && limit < minMemory:
			b.report.Reject(at, "no container can start with %d bytes: use at least 4Mi", limit)
		case name == corev1.ResourceMemory:
			out.Limits.MemoryBytes = limit
			if request > 0 {
				out.Reservations.MemoryBytes = max(request, minMemory)
			}
		case name == corev1.ResourceEphemeralStorage:
			b.report.Warn(at, "ignored: disk usage is neither reserved nor limited")
		case strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix):
			b.report.Reject(at, "not supported: use memory")
		case out.GetRole() != clusterpb.ContainerSpec_ROLE_UNSPECIFIED:
			b.report.Reject(at, "only the first of spec.containers can have extended resources: move this container to the top")
		default:
			out.Reservations.Generic = append(out.Reservations.Generic, &clusterpb.GenericResource{Kind: string(name), Amount: request})
		}
	}
}
