package spec

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

const (
	maxContainers = 16
	// maxContainerName keeps TASK.NAME within containerd's limit of 76 bytes for an ID.
	maxContainerName = 40
)

var containerName = lazyregexp.New(`^[a-z0-9]+(-[a-z0-9]+)*$`)

// validatePod validates the main container of a task and the settings that all containers share.
func validatePod(t *clusterpb.TaskSpec) error {
	if n := len(t.GetContainers()); n < 1 || n > maxContainers {
		return invalid("the task has %d containers: 1 to %d are allowed", n, maxContainers)
	}
	main := pod.Main(t)
	if main.GetRole() != clusterpb.ContainerSpec_ROLE_UNSPECIFIED || main.GetName() != "" || main.GetLimits() != nil || main.GetReservations() != nil {
		return invalid("the first container is the main one: it has no role and no name, and its resources are set on the task")
	}
	switch {
	case main.GetConcurrent():
		return invalid("the main container cannot be concurrent: only a sidecar can")
	case t.GetShareProcesses() && t.GetPid() == clusterpb.NamespaceMode_NAMESPACE_MODE_HOST:
		return invalid("the containers cannot use both a shared PID namespace and the host's")
	case t.GetFsGroup() > math.MaxInt32:
		return invalid("file system group %d: use 0 to %d", t.GetFsGroup(), math.MaxInt32)
	case t.GetUserns() && t.GetFsGroup() >= UsernsIDs:
		return invalid("userns auto: file system group %d: use 0 to %d", t.GetFsGroup(), UsernsIDs-1)
	}
	return cmp.Or(validateHostSettings(t), validateContainer(main), validatePodVolumes(t))
}

// validatePodVolumes rejects mounts that describe the same pod volume differently.
func validatePodVolumes(t *clusterpb.TaskSpec) error {
	first := make(map[string]*clusterpb.PodMount)
	for _, m := range pod.Mounts(t) {
		v := m.GetPod()
		other := cmp.Or(first[v.GetName()], v)
		if other.GetMemory() != v.GetMemory() || other.GetSizeBytes() != v.GetSizeBytes() {
			return invalid("pod volume %s: all of its mounts need the same memory and size settings", text.Quote(v.GetName()))
		}
		first[v.GetName()] = other
	}
	return nil
}

// validateAuxContainers checks the init containers and sidecars of a service.
func validateAuxContainers(s *clusterpb.ServiceSpec) error {
	taken := map[string]bool{pod.MainName: true}
	for i := 1; i < min(len(s.GetTask().GetContainers()), maxContainers); i++ {
		c := pod.At(s.GetTask(), i)
		if err := validatePodName("container name", c.GetName()); err != nil {
			return err
		}
		if taken[c.GetName()] {
			return invalid("two containers are named %s: container names must be unique", c.GetName())
		}
		taken[c.GetName()] = true
		if c.GetRole() != pod.Init && c.GetRole() != pod.Sidecar {
			return invalid("container %s has no role: use init or sidecar", c.GetName())
		}
		if err := validateAuxContainer(narrow(s, i)); err != nil {
			return fmt.Errorf("%s: %w", pod.Describe(c), err)
		}
	}
	return nil
}

// validatePodName checks the name of a container or of a pod volume.
func validatePodName(field, name string) error {
	return validatePattern(field, containerName, maxContainerName, "1 to 40 lower-case letters and digits, with single hyphens between them", name)
}

// narrow returns the service spec reduced to container i of its task.
func narrow(s *clusterpb.ServiceSpec, i int) *clusterpb.ServiceSpec {
	one := proto.CloneOf(s)
	one.Task = pod.NarrowSpec(s.GetTask(), i)
	return one
}

// validateAuxContainer checks a service that was narrowed to an init container or sidecar.
func validateAuxContainer(s *clusterpb.ServiceSpec) error {
	t := s.GetTask()
	c := pod.Main(t)
	switch {
	case c.GetImage() == "":
		return invalid("it has no image")
	case c.GetDrainTimeout() != nil:
		return invalid("a drain timeout applies to the whole task: set it on the service")
	case len(t.GetReservations().GetGeneric())+len(t.GetLimits().GetGeneric()) > 0:
		return invalid("only the main container can have generic resources")
	case c.GetRole() == pod.Init && (c.GetHealth() != nil || c.GetReadiness() != nil):
		return invalid("it runs to completion and cannot have a health or readiness check")
	case c.GetRole() == pod.Init && (c.GetStartup() != nil || c.GetPostStart() != nil || c.GetPreStop() != nil || c.GetConcurrent()):
		return invalid("it runs to completion: it cannot be concurrent, or have a startup check or a hook")
	case c.GetRole() == pod.Sidecar && network.Instead(t) == network.None:
		return invalid(`with network "none", the containers have no network to share: use an internal network`)
	}
	return cmp.Or(
		validateContainer(c), validateTemplates(s), validateConfinement(t),
		validateResources("limit", t.GetLimits()), validateResources("reservation", t.GetReservations()),
		validateShares(t.GetLimits(), t.GetReservations()),
	)
}

// GraceAfterHook is the minimum time between the stop signal and the kill, if a pre-stop hook has used up the grace
// period. The kubelet uses the same value.
const GraceAfterHook = 2 * time.Second

// StopTime returns the longest time that a task may take to stop: the drain timeout, plus each container's grace
// period, plus [GraceAfterHook] for each container that has a pre-stop hook.
func StopTime(t *clusterpb.TaskSpec) time.Duration {
	total := DrainTimeout(pod.Main(t))
	for _, c := range t.GetContainers() {
		total += StopGracePeriod(c)
		if c.GetPreStop() != nil {
			total += GraceAfterHook
		}
	}
	return total
}
