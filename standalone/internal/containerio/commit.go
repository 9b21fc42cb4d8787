package containerio

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/runconfig"
)

// maxComment limits the length of a commit's comment in its event, in bytes.
const maxComment = 1 << 10

// CommitContainer implements RootFSService.
func (s RootFS) CommitContainer(ctx context.Context, r *standalonepb.CommitContainerRequest) (*standalonepb.CommitContainerResponse, error) {
	var requested dockerspec.DockerOCIImageConfig
	if raw := r.GetConfig(); len(raw) > 0 {
		if err := json.Unmarshal(raw, &requested); err != nil {
			return nil, fmt.Errorf("config: %w: %w", err, errdefs.ErrInvalidArgument)
		}
	}
	c, err := s.Containers.Get(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	base, err := images.Read(ctx, s.Images, c.GetImageDigest(), c.GetSpec().GetPlatform())
	if err != nil {
		return nil, err
	}
	own := overlay(base.Config.Config, configOf(c.GetSpec()))
	base.Config.Config = overlay(own, requested)
	created, err := images.Commit(ctx, s.Images, images.CommitOptions{
		Name: r.GetName(), Base: base, Snapshot: s.Containers.Executor.Snapshot(c.GetId()), Changes: r.GetChanges(),
		Author: r.GetAuthor(), Comment: r.GetComment(), Command: own.Cmd,
		Quiesce: func(read func() error) error { return s.quiesce(ctx, c.GetId(), r.GetPause(), read) },
	})
	if err != nil {
		return nil, err
	}
	s.Containers.Emit(c, "commit", map[string]string{
		"comment": text.Clean(r.GetComment(), maxComment), "imageID": created.String(), "imageRef": r.GetName(),
	})
	return &standalonepb.CommitContainerResponse{ImageDigest: created.String()}, nil
}

// quiesce calls the read callback, and keeps the container from being started or removed meanwhile. If requested, it
// also pauses the container for that time.
func (s RootFS) quiesce(ctx context.Context, id string, pause bool, read func() error) (err error) {
	_, changed, err := s.Containers.Watch(id)
	if err != nil {
		return err
	}
	if pause {
		switch errPause := s.Containers.Pause(ctx, id); {
		case errPause == nil:
			defer func() { err = errors.Join(err, ignoreState(s.Containers.Unpause(context.WithoutCancel(ctx), id))) }()
		case ignoreState(errPause) != nil && !awaitExit(ctx, changed):
			return errPause
		}
	}
	_, release, err := s.Containers.Hold(ctx, id)
	if err != nil {
		return err
	}
	defer release()
	return read()
}

// ignoreState returns nil if err only reports that the container is in the wrong state for the operation.
func ignoreState(err error) error {
	if errdefs.IsFailedPrecondition(err) || errdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// configOf returns the settings of a container that an image can store.
func configOf(spec *standalonepb.Spec) (config dockerspec.DockerOCIImageConfig) {
	c := pod.Main(spec.GetTask())
	config.Entrypoint, config.Cmd, config.Env, config.Labels = c.GetCommand(), c.GetArgs(), c.GetEnv(), c.GetLabels()
	config.User, config.WorkingDir, config.StopSignal = c.GetUser(), c.GetDir(), c.GetStopSignal()
	config.ExposedPorts, config.Volumes = make(map[string]struct{}), make(map[string]struct{})
	for _, port := range spec.GetExposedPorts() {
		config.ExposedPorts[port] = struct{}{}
	}
	for _, m := range c.GetMounts() {
		if v := m.GetVolume(); v != nil && v.GetVolume().GetName() == "" {
			config.Volumes[m.GetTarget()] = struct{}{}
		}
	}
	if h := c.GetHealth(); h != nil {
		config.Healthcheck = &dockerspec.HealthcheckConfig{
			Test: h.GetTest(), Interval: h.GetInterval().AsDuration(), Timeout: h.GetTimeout().AsDuration(),
			StartPeriod: h.GetStartPeriod().AsDuration(), StartInterval: h.GetStartInterval().AsDuration(), Retries: int(h.GetRetries()),
		}
	}
	return config
}

// overlay returns base overridden by the non-empty values of top. It merges variables, labels, ports and volumes by
// key.
func overlay(base, top dockerspec.DockerOCIImageConfig) dockerspec.DockerOCIImageConfig {
	base.Entrypoint, base.Cmd = runconfig.Command(&clusterpb.ContainerSpec{Command: top.Entrypoint, Args: top.Cmd}, &base)
	base.User, base.WorkingDir, base.StopSignal = cmp.Or(top.User, base.User), cmp.Or(top.WorkingDir, base.WorkingDir), cmp.Or(top.StopSignal, base.StopSignal)
	base.Labels, base.ExposedPorts, base.Volumes = union(base.Labels, top.Labels), union(base.ExposedPorts, top.ExposedPorts), union(base.Volumes, top.Volumes)
	// Do not inherit ONBUILD triggers, because an image's triggers apply only to its direct children.
	base.OnBuild = top.OnBuild
	if len(top.Shell) > 0 {
		base.Shell = top.Shell
	}
	base.Env = slices.Clone(base.Env)
	for _, entry := range top.Env {
		key, _, assigned := strings.Cut(entry, "=")
		base.Env = slices.DeleteFunc(base.Env, func(old string) bool { return strings.HasPrefix(old, key+"=") })
		if assigned {
			base.Env = append(base.Env, entry)
		}
	}
	if top.Healthcheck != nil {
		h, old := *top.Healthcheck, cmp.Or(base.Healthcheck, top.Healthcheck)
		if len(h.Test) == 0 {
			h.Test = old.Test
		}
		h.Interval, h.Timeout, h.Retries = cmp.Or(h.Interval, old.Interval), cmp.Or(h.Timeout, old.Timeout), cmp.Or(h.Retries, old.Retries)
		h.StartPeriod, h.StartInterval = cmp.Or(h.StartPeriod, old.StartPeriod), cmp.Or(h.StartInterval, old.StartInterval)
		base.Healthcheck = &h
	}
	return base
}

func union[V any](base, top map[string]V) map[string]V {
	all := maps.Collect(maps.All(base))
	maps.Copy(all, top)
	return all
}
