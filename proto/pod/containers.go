package pod

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
)

// Short names of the roles other than the main container's.
const (
	Init    = clusterpb.ContainerSpec_ROLE_INIT
	Sidecar = clusterpb.ContainerSpec_ROLE_SIDECAR
)

// MainName is the user-facing name of the main container, which has no name in a spec.
const MainName = "main"

// Several reports whether a task has containers besides the main one.
func Several(t *clusterpb.TaskSpec) bool { return len(t.GetContainers()) > 1 }

// At returns container i of the spec, or nil when there is none.
func At(t *clusterpb.TaskSpec, i int) *clusterpb.ContainerSpec { return at(t.GetContainers(), i) }

// ContainerName is the name by which users select a container.
func ContainerName(c *clusterpb.ContainerSpec) string { return cmp.Or(c.GetName(), MainName) }

// Describe names a container in a message: "sidecar proxy".
func Describe(c *clusterpb.ContainerSpec) string {
	switch c.GetRole() {
	case Init:
		return "init container " + c.GetName()
	case Sidecar:
		return "sidecar " + c.GetName()
	default:
		return "main container"
	}
}

// StartOrder returns the indexes of a task's containers in start order. This is the order of the spec,
// except that the main container starts last, or in a Kubernetes pod before the concurrent sidecars. Containers stop in
// reverse order.
func StartOrder(t *clusterpb.TaskSpec) (order []int) {
	for i := 1; i < len(t.GetContainers()); i++ {
		order = append(order, i)
	}
	if at := slices.IndexFunc(order, func(i int) bool { return At(t, i).GetConcurrent() }); at >= 0 && IsKubernetes(t) {
		return slices.Insert(order, at, 0)
	}
	return append(order, 0)
}

// ContainerID returns the ID of a container on its node: TASK.NAME, or the task ID for the main
// container, whose name is empty.
func ContainerID(taskID, name string) string {
	if name == "" {
		return taskID
	}
	return taskID + "." + name
}

// DistinctID returns a container's ID for Docker's tools. Those tools truncate IDs to 12 characters, but all
// containers of a task have the same first 12 characters in their [ContainerID]. All containers except the main one
// therefore get a hashed ID.
func DistinctID(containerID string) string {
	if containerID == TaskID(containerID) {
		return containerID
	}
	sum := sha256.Sum256([]byte(containerID))
	return hex.EncodeToString(sum[:])[:id.Length]
}

// TaskID returns the id of the task that a container belongs to.
func TaskID(containerID string) string {
	task, _, _ := strings.Cut(containerID, ".")
	return task
}

// Narrow returns a copy of the task that has only container i and that container's resources. The copy's ID is the
// container's [ContainerID]. Code for single-container tasks can thus handle each container of a pod. A
// single-container task is returned unchanged.
func Narrow(t *clusterpb.Task, i int) *clusterpb.Task {
	if !Several(t.GetSpec()) {
		return t
	}
	one := proto.CloneOf(t)
	c := At(one.GetSpec(), i)
	one.Id, one.Spec.Containers = ContainerID(t.GetId(), c.GetName()), []*clusterpb.ContainerSpec{c}
	if i > 0 {
		one.Spec.Limits, one.Spec.Reservations, one.Generic = c.GetLimits(), c.GetReservations(), nil
	}
	return one
}

// NarrowSpec is [Narrow] for a spec.
func NarrowSpec(t *clusterpb.TaskSpec, i int) *clusterpb.TaskSpec {
	return Narrow(&clusterpb.Task{Spec: t}, i).GetSpec()
}

// Mounts returns the mounts of all containers of a task.
func Mounts(t *clusterpb.TaskSpec) (all []*clusterpb.Mount) {
	for _, c := range t.GetContainers() {
		all = append(all, c.GetMounts()...)
	}
	return all
}

// Reservations returns a task's effective reservations: the peak that its containers reserve at any one time. An
// init container runs alongside the sidecars listed before it, and the main container runs alongside all sidecars.
// The result must not be modified.
func Reservations(t *clusterpb.TaskSpec) *clusterpb.Resources {
	if !Several(t) {
		return t.GetReservations()
	}
	return &clusterpb.Resources{
		NanoCpus:    peak(t, (*clusterpb.Resources).GetNanoCpus),
		MemoryBytes: peak(t, (*clusterpb.Resources).GetMemoryBytes),
		Generic:     t.GetReservations().GetGeneric(),
	}
}

func peak(t *clusterpb.TaskSpec, amount func(*clusterpb.Resources) int64) int64 {
	var sidecars, most int64
	for _, c := range t.GetContainers()[1:] {
		if c.GetRole() == Sidecar {
			sidecars += amount(c.GetReservations())
		} else {
			most = max(most, sidecars+amount(c.GetReservations()))
		}
	}
	return max(most, sidecars+amount(t.GetReservations()))
}
