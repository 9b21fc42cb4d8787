package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/system"
	moby "github.com/moby/moby/client"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/migrate/plan"
	"github.com/muster/muster/internal/text"
)

// source is a Docker daemon. This file has all requests to it, and each is a GET or a HEAD.
type source struct {
	api  *moby.Client
	host string
}

func openSource(host string) (source, error) {
	if !strings.HasPrefix(host, "unix://") {
		return source{}, command.Misusef("Docker's address is %s: run the command on the Docker host, with --from unix:///PATH", text.Quote(host))
	}
	api, err := moby.New(moby.WithHost(host))
	if err != nil {
		return source{}, command.Misusef("Docker's address: %w", err)
	}
	return source{api, host}, nil
}

func (s source) inventory(ctx context.Context) (src plan.Source, err error) {
	version, err := s.api.ServerVersion(ctx, moby.ServerVersionOptions{})
	if err != nil {
		return src, dockerError(ctx, err)
	}
	if version.Platform.Name == "muster" {
		return src, command.Misusef("%s is a socket of muster: specify Docker's with --from", s.host)
	}
	info, err := s.api.Info(ctx, moby.InfoOptions{})
	if err != nil {
		return src, dockerError(ctx, err)
	}
	if src, err = s.workloads(ctx, info.Info); err != nil {
		return src, err
	}
	src.Remote = remoteReason(info.Info)
	reads := []func(context.Context, *plan.Source) error{s.readStorage, s.readImages}
	if info.Info.Swarm.ControlAvailable {
		reads = append(reads, s.readSwarm)
	}
	for _, read := range reads {
		if err := read(ctx, &src); err != nil {
			return src, dockerError(ctx, err)
		}
	}
	return src, nil
}

// dockerError attributes an error to Docker. It drops the error's kind, which would make a 400 a usage error.
func dockerError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("read from Docker: %s", command.Text(err))
}

// workloads returns the part of the inventory that [plan.Writers] needs.
func (s source) workloads(ctx context.Context, info system.Info) (plan.Source, error) {
	containers, err := s.api.ContainerList(ctx, moby.ContainerListOptions{All: true})
	if err != nil {
		return plan.Source{}, dockerError(ctx, err)
	}
	src := plan.Source{Info: info, Containers: containers.Items}
	if !info.Swarm.ControlAvailable {
		return src, nil
	}
	services, err := s.api.ServiceList(ctx, moby.ServiceListOptions{})
	if err != nil {
		return src, dockerError(ctx, err)
	}
	tasks, err := s.api.TaskList(ctx, moby.TaskListOptions{})
	if err != nil {
		return src, dockerError(ctx, err)
	}
	src.Services, src.Tasks = services.Items, tasks.Items
	return src, nil
}

func (s source) readStorage(ctx context.Context, src *plan.Source) error {
	volumes, err := s.api.VolumeList(ctx, moby.VolumeListOptions{})
	if err != nil {
		return err
	}
	networks, err := s.api.NetworkList(ctx, moby.NetworkListOptions{})
	src.Volumes, src.Networks = volumes.Items, networks.Items
	return err
}

// readImages inspects the tagged images. It also restores the image name of a container whose tag has moved, for which
// the list has only an ID.
func (s source) readImages(ctx context.Context, src *plan.Source) error {
	images, err := s.api.ImageList(ctx, moby.ImageListOptions{})
	if err != nil {
		return err
	}
	for _, summary := range images.Items {
		if !slices.ContainsFunc(summary.RepoTags, func(tag string) bool { return plan.Tag(tag) != "" }) {
			continue
		}
		switch i, err := s.api.ImageInspect(ctx, summary.ID); {
		case err == nil:
			src.Images = append(src.Images, i.InspectResponse)
		case !errdefs.IsNotFound(err):
			return err
		}
	}
	for i, c := range src.Containers {
		if !strings.HasPrefix(c.Image, "sha256:") {
			continue
		}
		switch r, err := s.api.ContainerInspect(ctx, c.ID, moby.ContainerInspectOptions{}); {
		case err == nil && r.Container.Config != nil:
			src.Containers[i].Image = r.Container.Config.Image
		case err != nil && !errdefs.IsNotFound(err):
			return err
		}
	}
	return nil
}

func (s source) readSwarm(ctx context.Context, src *plan.Source) error {
	nodes, err := s.api.NodeList(ctx, moby.NodeListOptions{})
	if err != nil {
		return err
	}
	secrets, err := s.api.SecretList(ctx, moby.SecretListOptions{})
	if err != nil {
		return err
	}
	configs, err := s.api.ConfigList(ctx, moby.ConfigListOptions{})
	src.Nodes, src.Secrets, src.Configs = nodes.Items, secrets.Items, configs.Items
	return err
}

// saveImage returns the archive of one tag.
func (s source) saveImage(ctx context.Context, tag string) (moby.ImageSaveResult, error) {
	archive, err := s.api.ImageSave(ctx, []string{tag})
	if err != nil {
		return nil, dockerError(ctx, err)
	}
	return archive, nil
}

// readFile reads a file in a running container, through the root directory of its first process. Docker's archive
// endpoint is not an alternative: it can return a secret as an empty file.
func (s source) readFile(ctx context.Context, m plan.Mount) ([]byte, error) {
	r, err := s.api.ContainerInspect(ctx, m.Container, moby.ContainerInspectOptions{})
	if err != nil {
		return nil, dockerError(ctx, err)
	}
	if r.Container.State == nil || r.Container.State.Pid == 0 {
		return nil, fmt.Errorf("container %.12s has exited", m.Container)
	}
	content, err := readInContainer(r.Container.State.Pid, m)
	if err != nil {
		return nil, fmt.Errorf("read %s in container %.12s: %w", m.Path, m.Container, err)
	}
	return content, nil
}
