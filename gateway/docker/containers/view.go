package containers

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// view presents a container, as reported by its node, in Docker's terms.
type view struct{ *containerspb.Container }

// id returns the ID that the node uses. dockerID returns the ID that clients see.
func (v view) id() string { return v.GetTask().GetId() }

func (v view) dockerID() string { return pod.DistinctID(v.id()) }

func (v view) name() string {
	if c := v.GetStandalone(); c != nil {
		return "/" + c.GetName()
	}
	return "/" + pod.FullName(v.GetTask(), v.spec())
}

func (v view) isMain() bool { return v.spec().GetName() == "" }

func (v view) spec() *clusterpb.ContainerSpec { return pod.Main(v.GetTask().GetSpec()) }

func (v view) status() *clusterpb.ContainerStatus {
	return cmp.Or(v.GetStandalone().GetStatus(), pod.MainStatus(v.GetTask().GetStatus()))
}

func (v view) created() time.Time { return v.GetTask().GetCreatedAt().AsTime() }

func (v view) image() string {
	if c := v.GetStandalone(); c != nil {
		return pod.Main(c.GetSpec().GetTask()).GetImage() // as the client wrote it
	}
	return image.Familiar(pod.Image(v.GetTask().GetSpec(), v.GetTask().GetImages()))
}

func (v view) commandLine() []string { return slices.Concat(v.spec().GetCommand(), v.spec().GetArgs()) }

func (v view) state() container.ContainerState {
	switch task := v.GetTask().GetStatus(); {
	case v.GetStandalone() != nil:
		return standaloneState(v.GetStandalone().GetState())
	case pod.Ended(v.status()):
		return container.StateExited
	case lifecycle.Ended(task.GetState()): // the exit status is unknown
		return container.StateDead
	case v.status().GetState() == pod.Waiting:
		return container.StateCreated
	case task.GetPaused():
		return container.StatePaused
	}
	return container.StateRunning
}

// running reports whether the container is running. As in Docker, a paused or restarting container counts as
// running.
func (v view) running() bool {
	return v.state() == container.StateRunning || v.state() == container.StatePaused || v.state() == container.StateRestarting
}

func (v view) health() container.HealthStatus {
	switch v.GetTask().GetStatus().GetHealth().GetState() {
	case clusterpb.HealthStatus_STATE_STARTING:
		return container.Starting
	case clusterpb.HealthStatus_STATE_HEALTHY:
		return container.Healthy
	case clusterpb.HealthStatus_STATE_UNHEALTHY:
		return container.Unhealthy
	default:
		return container.NoHealthcheck
	}
}

// labels returns the container's own labels plus those that tools use to find its task and service.
func (v view) labels() map[string]string {
	t, all := v.GetTask(), maps.Collect(maps.All(v.spec().GetLabels()))
	if v.GetStandalone() != nil {
		return all
	}
	maps.Copy(all, map[string]string{
		"com.docker.swarm.node.id":      t.GetNodeId(),
		"com.docker.swarm.service.id":   t.GetServiceId(),
		"com.docker.swarm.service.name": t.GetServiceName(),
		"com.docker.swarm.task":         "",
		"com.docker.swarm.task.id":      pod.TaskID(t.GetId()),
		"com.docker.swarm.task.name":    pod.Name(t),
		"io.muster.container":           pod.ContainerName(v.spec()),
	})
	return all
}

// task returns the container's task in Docker's format, as if this were the task's only container.
func (v view) task() docker.Task {
	networks := make(map[string]*clusterpb.Network)
	for _, n := range v.GetNetworks() {
		networks[n.GetId()] = n
	}
	return docker.TaskOf(v.GetTask(), networks)
}

// checkRunning rejects a container that is not running, with the message that tools match on.
func (v view) checkRunning() error {
	if v.state() == container.StateRestarting {
		return rest.Errorf(http.StatusConflict, "Container %s is restarting, wait until the container is running", v.dockerID())
	}
	if !v.running() {
		return rest.Errorf(http.StatusConflict, "container %s is not running", v.dockerID())
	}
	return nil
}

// checkMain rejects a sidecar in operations that apply to the entire task.
func (v view) checkMain() error {
	if !v.isMain() {
		return rest.Invalidf("this operation applies to all containers of a task: specify the main container, %s", pod.Name(v.GetTask()))
	}
	return nil
}
