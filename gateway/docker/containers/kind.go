package containers

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	dockernetwork "github.com/moby/moby/api/types/network"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/id"
)

// kind is the behavior in which the container of a task and a standalone container differ. Operations that have nothing
// in common are separate handlers instead; see [lifecycleAPI.either].
type kind interface {
	name() string
	image() string
	labels() map[string]string
	status() *clusterpb.ContainerStatus
	state() container.ContainerState
	healthLog() (failingStreak int, log []*container.HealthcheckResult)
	mountPoints() []container.MountPoint
	networkMode() string
	// endpoints returns the container's networks by name.
	endpoints() map[string]*dockernetwork.EndpointSettings
	// inNetwork implements the filter "network".
	inNetwork(name string) bool
	// publishedPorts returns the ports that are published on the container's node.
	publishedPorts() []container.PortSummary
	// addDetails adds the kind's own fields to an inspect response.
	addDetails(d *details)
	// resolve adds the fields that need a lookup of the node's volumes and networks.
	resolve(refs references, mounts []container.MountPoint, networks map[string]*dockernetwork.EndpointSettings)

	// listedImage returns the image for a list of containers, and its manifest if the node can report it.
	listedImage(refs references) (string, *ocispec.Descriptor)

	// restartable reports whether the container can start again after it has exited.
	restartable() bool
	// checkAttach, checkCopy and checkTop reject a request that the container does not support.
	checkAttach() error
	checkCopy() error
	checkTop(psArgs string) error
	// initExec sets the IDs and the lifetime of a new exec.
	initExec(e *exec)
	// kill sends SIGKILL and waits for the container to exit.
	kill(ctx context.Context, a api) error
}

func viewOf(c *containerspb.Container) view {
	r := reported{c}
	if r.isTask() {
		return view{r, taskKind{r}}
	}
	return view{r, standaloneKind{r, c.GetStandalone()}}
}

func (v reported) isTask() bool { return v.GetStandalone() == nil }

// find has the node resolve a name, and returns the container.
func find(ctx context.Context, node containerspb.ContainerServiceClient, name string, size bool) (view, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if id.IsStandalone(name) {
		// Try the node directly, without LocateContainer. If that fails, the name may still match another kind of
		// container.
		if r, err := node.GetContainer(ctx, &containerspb.GetContainerRequest{ContainerId: name, Size: size}); err == nil {
			return viewOf(r.GetContainer()), nil
		}
	}
	at, err := node.LocateContainer(ctx, &containerspb.LocateContainerRequest{Name: strings.TrimPrefix(name, "/")})
	if call.IsNoCluster(err) {
		err = errdefs.ErrNotFound
	}
	if err != nil {
		return view{}, rest.Missing(err, "container", name)
	}
	r, err := node.GetContainer(call.To(ctx, at.GetNodeId()), &containerspb.GetContainerRequest{ContainerId: at.GetContainerId(), Size: size})
	return viewOf(r.GetContainer()), rest.Missing(err, "container", name)
}

// either dispatches a call to one of two handlers, depending on whether the container is standalone or belongs to a
// task. A full standalone ID, which "docker run" and Compose use, needs no lookup.
func (l lifecycleAPI) either(standalone standaloneHandler, task handler) func(context.Context, *rest.Call) error {
	return func(ctx context.Context, c *rest.Call) error {
		containerID := c.Name
		if !id.IsStandalone(containerID) {
			v, err := find(ctx, l.shared.containers, c.Name, false)
			if err != nil {
				return err
			}
			if v.isTask() {
				return task(call.To(ctx, v.GetTask().GetNodeId()), c, v)
			}
			containerID = v.id()
		}
		err := standalone(ctx, c, containerID)
		if errdefs.IsNotFound(err) {
			// Check whether the container itself is missing. The error may instead refer to a network or a volume.
			if _, gone := find(ctx, l.shared.containers, containerID, false); gone != nil {
				return rest.Missing(err, "container", c.Name)
			}
		}
		return conflictOf(err)
	}
}

// fetchStandalone returns the node's standalone containers with their sizes.
func fetchStandalone(ctx context.Context, node containerspb.ContainerServiceClient) ([]view, error) {
	all, err := fetch(ctx, node, true)
	return slices.DeleteFunc(all, view.isTask), err
}

func byIsTask(value string) (predicate, error) {
	wanted, err := strconv.ParseBool(value)
	if err != nil {
		return nil, errors.New("must be true or false")
	}
	return func(v view) bool { return wanted == v.isTask() }, nil
}
