package containers

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/pod"
)

// List returns all containers on the node, newest first. If size is set, it includes their sizes.
func List(ctx context.Context, conn grpc.ClientConnInterface, size bool) ([]container.Summary, error) {
	all, err := fetch(ctx, containerspb.NewContainerServiceClient(conn), size)
	list := make([]container.Summary, len(all))
	refs := newReferences(ctx, conn)
	for i, v := range all {
		list[i] = refs.summary(v)
	}
	return list, err
}

func fetch(ctx context.Context, node containerspb.ContainerServiceClient, size bool) ([]view, error) {
	list, err := client.ListContainers(ctx, node, size)
	if call.IsNoCluster(err) {
		return nil, nil
	}
	all := make([]view, len(list))
	for i, c := range list {
		all[i] = viewOf(c)
	}
	slices.SortFunc(all, newestFirst)
	return all, err
}

func newestFirst(a, b view) int {
	return cmp.Or(b.created().Compare(a.created()), cmp.Compare(a.name(), b.name()))
}

func (a api) list(ctx context.Context, c *rest.Call) error {
	refs := newReferences(ctx, a.conn)
	known := filters(refs, func(name string) (view, error) { return find(ctx, a.containers, name, false) })
	values, err := c.Filters(slices.Sorted(maps.Keys(known))...)
	if err != nil {
		return err
	}
	addSynonyms(refs, values)
	selected, err := compile(known, values)
	if err != nil {
		return err
	}
	limit, err := c.Int("limit", 0)
	if err != nil {
		return err
	}
	all, err := fetch(ctx, a.containers, c.Bool("size"))
	if err != nil {
		return err
	}
	aliases := linkNames(all)
	anyState := c.Bool("all") || limit > 0 || len(values["status"]) > 0
	all = slices.DeleteFunc(all, func(v view) bool { return !anyState && !v.running() || !selected(v) })
	if limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return rest.List(c, all, func(v view) container.Summary {
		s := refs.summary(v)
		s.Image, s.ImageManifestDescriptor = v.listedImage(refs)
		s.Names = append(s.Names, aliases[v.name()]...)
		return s
	})
}

// summary returns a container's entry in a list.
func (r references) summary(v view) container.Summary {
	s := summaryOf(v, time.Now())
	v.resolve(r, s.Mounts, s.NetworkSettings.Networks)
	return s
}

// addSynonyms adds the bridge's name and ID to each "network" filter. The container and the filter may use different
// names for the same network.
func addSynonyms(refs references, values filter.Values) {
	for _, ref := range values["network"] {
		if b := refs.bridge(ref); b != nil && (b.GetSpec().GetName() == ref || len(ref) >= pod.MinPrefix) {
			values["network"] = append(values["network"], b.GetSpec().GetName(), b.GetId())
		}
	}
}

func summaryOf(v view, now time.Time) container.Summary {
	s := container.Summary{
		ID: v.dockerID(), Names: []string{v.name()}, Image: v.image(), ImageID: v.GetImageDigest(),
		Command: quoteCommand(v.commandLine()), Created: v.created().Unix(), Labels: v.labels(),
		State: v.state(), Status: statusText(v, now), Ports: ports(v), Mounts: v.mountPoints(),
		NetworkSettings: &container.NetworkSettingsSummary{Networks: v.endpoints()},
		SizeRw:          v.GetSize().GetWrittenBytes(), SizeRootFs: v.GetSize().GetWrittenBytes() + v.GetSize().GetImageBytes(),
	}
	s.HostConfig.NetworkMode, s.HostConfig.Annotations = v.networkMode(), v.GetStandalone().GetSpec().GetRuntime().GetAnnotations()
	return s
}

// quoteCommand joins a command's arguments as Docker does. The result is for display and is not shell-safe.
func quoteCommand(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if strings.Contains(word, " ") {
			quoted[i] = "'" + word + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// statusText returns the STATUS column of "docker ps". Portainer parses the health status from it.
func statusText(v view, now time.Time) string {
	since := func(t *timestamppb.Timestamp) string { return units.HumanDuration(now.Sub(t.AsTime())) }
	up := "Up " + since(v.status().GetStartedAt())
	switch state, health := v.state(), v.health(); {
	case state == container.StateCreated:
		return "Created"
	case state == container.StateDead:
		return "Dead"
	case state == container.StateRemoving:
		return "Removal In Progress"
	case state == container.StateRestarting:
		return fmt.Sprintf("Restarting (%d) %s ago", v.status().GetExitCode(), since(v.status().GetFinishedAt()))
	case state == container.StateExited:
		return fmt.Sprintf("Exited (%d) %s ago", v.status().GetExitCode(), since(v.status().GetFinishedAt()))
	case state == container.StatePaused:
		return up + " (Paused)"
	case health == container.Starting:
		return up + " (health: starting)"
	case health != container.NoHealthcheck:
		return up + " (" + string(health) + ")"
	}
	return up
}
