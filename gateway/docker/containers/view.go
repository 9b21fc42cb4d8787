package containers

import (
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/ingressview"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/pod"
)

// view presents a container of either kind in Docker's terms.
type view struct {
	reported
	kind
}

// reported is a container as its node reports it. Its methods are the same for both kinds.
type reported struct{ *containerspb.Container }

// id returns the ID that the node uses. dockerID returns the ID that clients see.
func (v reported) id() string { return v.GetTask().GetId() }

func (v reported) dockerID() string { return pod.DistinctID(v.id()) }

func (v reported) isMain() bool { return v.spec().GetName() == "" }

func (v reported) spec() *clusterpb.ContainerSpec { return pod.Main(v.GetTask().GetSpec()) }

func (v reported) created() time.Time { return v.GetTask().GetCreatedAt().AsTime() }

func (v reported) commandLine() []string {
	return slices.Concat(v.spec().GetCommand(), v.spec().GetArgs())
}

// running reports whether the container is running. As in Docker, a paused or restarting container counts as
// running.
func (v view) running() bool {
	return v.state() == container.StateRunning || v.state() == container.StatePaused || v.state() == container.StateRestarting
}

func (v reported) health() container.HealthStatus {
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

// task returns the container's task in Docker's format, as if this were the task's only container.
func (v reported) task() docker.Task {
	networks := make(map[string]*clusterpb.Network)
	for _, n := range v.GetNetworks() {
		networks[n.GetId()] = n
	}
	out := docker.TaskOf(v.GetTask(), networks)
	out.NetworksAttachments = ingressview.Attachments(v.GetTask(), out.NetworksAttachments, networks)
	return out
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
func (v reported) checkMain() error {
	if !v.isMain() {
		return rest.Invalidf("this operation applies to all containers of a task: specify the main container, %s", pod.Name(v.GetTask()))
	}
	return nil
}
