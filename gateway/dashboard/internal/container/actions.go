package container

import (
	"context"
	"fmt"
	"net/url"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/text"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// namedVolumes is the maximum number of volumes that a confirmation lists by name.
const namedVolumes = 10

// actions returns the buttons for a container on the local node. A running container must be stopped before its removal.
func actions(c *standalonepb.Container, path, node string) []ui.Action {
	if isActive(c) {
		stop := ui.Action{Label: "Stop", Path: path + "/stop", Confirm: fmt.Sprintf("Stop container %s on %s?", c.GetName(), node)}
		if c.GetSpec().GetAutoRemove() {
			stop.Destructive = true
			stop.Confirm += "\nIt was started with --rm, so its file system, logs and anonymous volumes are deleted. This cannot be undone."
		}
		return []ui.Action{{Label: "Restart", Path: path + "/restart", Confirm: fmt.Sprintf("Restart container %s on %s?", c.GetName(), node)}, stop}
	}
	var volumes []string
	for _, m := range c.GetMounts() {
		if m.GetVolume() != nil {
			volumes = append(volumes, m.GetVolume().GetVolume().GetName())
		}
	}
	confirm := fmt.Sprintf("Remove container %s from %s?\nIts file system and logs are deleted. This cannot be undone.", c.GetName(), node)
	if len(volumes) > 0 {
		confirm += "\nIts volumes are kept: " + text.List(volumes, namedVolumes) + "."
	}
	return []ui.Action{{Label: "Start", Path: path + "/start"}, {Label: "Remove", Path: path + "/remove", Confirm: confirm, Destructive: true}}
}

// operation changes a container on the local node, and returns the path of the next page.
type operation func(context.Context, standalonepb.LifecycleServiceClient, *standalonepb.Container) (next string, err error)

func change(do operation) ui.Change {
	return func(ctx context.Context, r *ui.Request, _ url.Values) (string, error) {
		c, err := get(ctx, r)
		if err != nil {
			return "", err
		}
		if local := localNode(ctx, r); local == "" || local != c.GetTask().GetNodeId() {
			return "", fmt.Errorf("container %s can be changed only on its own node: %w", c.GetStandalone().GetName(), errdefs.ErrFailedPrecondition)
		}
		return do(ctx, standalonepb.NewLifecycleServiceClient(r.Conn), c.GetStandalone())
	}
}

func start(ctx context.Context, api standalonepb.LifecycleServiceClient, c *standalonepb.Container) (string, error) {
	_, err := api.StartContainer(ctx, &standalonepb.StartContainerRequest{ContainerId: c.GetId()})
	return "", err
}

func stop(ctx context.Context, api standalonepb.LifecycleServiceClient, c *standalonepb.Container) (string, error) {
	_, err := api.StopContainer(ctx, &standalonepb.StopContainerRequest{ContainerId: c.GetId()})
	if c.GetSpec().GetAutoRemove() {
		return "/containers", err
	}
	return "", err
}

func restart(ctx context.Context, api standalonepb.LifecycleServiceClient, c *standalonepb.Container) (string, error) {
	_, err := api.RestartContainer(ctx, &standalonepb.RestartContainerRequest{ContainerId: c.GetId()})
	return "", err
}

func remove(ctx context.Context, api standalonepb.LifecycleServiceClient, c *standalonepb.Container) (string, error) {
	_, err := api.RemoveContainer(ctx, &standalonepb.RemoveContainerRequest{ContainerId: c.GetId()})
	return "/containers", err
}
