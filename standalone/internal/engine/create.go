package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	volumepolicy "github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/runconfig"
)

// create creates a container. After an error, it leaves nothing behind.
func (e *Engine) create(ctx context.Context, name string, s *standalonepb.Spec) (containerID string, warnings []string, err error) {
	if err := validate(s); err != nil {
		return "", nil, err
	}
	if e.cfg.DeniesEgress != nil && e.cfg.DeniesEgress() && (s.GetNetworkMode() == hostNetwork || rehearsal.ShipsLogs(s.GetTask())) {
		return "", nil, errtext.Preconditionf("this node is in a rehearsal, which allows the host's network and remote log drivers only with --allow-egress")
	}
	if name != "" && s.GetNetworkContainer() == name {
		return "", nil, errtext.Invalidf("cannot join own network namespace: specify another container than %s", text.Quote(name))
	}
	if err := await(ctx, e.restored); err != nil {
		return "", nil, err
	}
	r, err := e.resolve(ctx, s)
	if err != nil {
		return "", nil, err
	}
	warnings = append(e.cfg.Runtime.CheckLimits(ctx, r.state.GetSpec()), warningsOf(r)...)
	if e.cfg.ImageWarnings != nil {
		warnings = append(warnings, e.cfg.ImageWarnings(pod.Main(s.GetTask()).GetImage())...)
	}
	warnings = append(warnings, e.cfg.Users.Warnings(ctx, Task(r.state))...)
	warnings = append(warnings, e.networkWarnings(ctx, s)...)
	if r.state.Name, err = e.reserveName(r.state.GetId(), name); err != nil {
		return "", nil, err
	}
	// Launch the logger and the resolver now, because the container is usually started right after its creation.
	if release, err := e.cfg.Demand(ctx); err == nil {
		defer release()
	}
	if err := e.createResources(context.WithoutCancel(ctx), r); err != nil {
		e.releaseName(r.state.GetName())
		return "", nil, err
	}
	e.add(r).emit(event.Create, nil)
	return r.state.GetId(), warnings, nil
}

// resolve returns the record of a new container, without its name. It changes nothing.
func (e *Engine) resolve(ctx context.Context, s *standalonepb.Spec) (record, error) {
	s = proto.CloneOf(s)
	main := pod.Main(s.GetTask())
	img, err := e.cfg.Runtime.Image(ctx, main.GetImage(), s.GetPlatform())
	if err != nil {
		return record{}, err
	}
	if err := checkAuthor(s, img.Author); err != nil {
		return record{}, err
	}
	// The command "" fails only at the start, so that files can be copied from an image without a command.
	if entrypoint, command := runconfig.Command(main, &img.Config); len(entrypoint)+len(command) == 0 {
		return record{}, errtext.Invalidf("no command specified")
	}
	// As in Docker, references to other containers are stored as IDs, so that they survive a rename.
	for _, ref := range []*string{&s.NetworkContainer, &s.PidContainer, &s.IpcContainer} {
		if *ref == "" {
			continue
		}
		peer, err := e.byRef(*ref)
		if err != nil {
			return record{}, asInvalid(err)
		}
		*ref = peer.id
	}
	if err := e.checkEndpoints(ctx, s.GetEndpoints()); err != nil {
		return record{}, asInvalid(err)
	}
	mounts, err := e.resolveMounts(ctx, s, img)
	containerID := id.NewStandalone()
	return record{image: img, state: &standalonepb.Container{
		Id: containerID, CreatedAt: timestamppb.Now(), Spec: s, ImageDigest: img.Digest.String(), Mounts: mounts,
		State: created, Status: &clusterpb.ContainerStatus{Id: containerID},
	}}, err
}

// checkAuthor rejects host privileges for a container whose image tag was set by a user who is not an admin.
func checkAuthor(s *standalonepb.Spec, author string) error {
	required := access.TaskPrivilege(s.GetTask())
	if s.GetNetworkMode() == hostNetwork {
		required = "the host's network"
	}
	if required == "" || author == "" {
		return nil
	}
	return errtext.Invalidf(`%s needs an image that an admin chose, but %s is from %s: pull it, or accept it with "muster image tag %[2]s %[2]s"`,
		required, pod.Main(s.GetTask()).GetImage(), author)
}

// asInvalid converts NotFound to InvalidArgument. NotFound is reserved for a missing image, because clients pull the
// image whenever a create request returns NotFound.
func asInvalid(err error) error {
	if errdefs.IsNotFound(err) {
		return errtext.Invalidf("%s", withoutKind(err))
	}
	return err
}

// checkEndpoints checks that the networks exist and are distinct, and that the targets of legacy links exist.
func (e *Engine) checkEndpoints(ctx context.Context, endpoints []*standalonepb.EndpointSpec) error {
	var networks []string
	for _, endpoint := range endpoints {
		networkID, err := e.cfg.Networks.Check(ctx, endpoint)
		if err != nil {
			return err
		}
		if slices.Contains(networks, networkID) {
			return errtext.Invalidf("network %s is specified more than once", endpoint.GetNetwork())
		}
		networks = append(networks, networkID)
		e.nameDefaultBridge(ctx, endpoint, networkID)
	}
	for _, link := range legacyLinks(endpoints) {
		ref, _, _ := strings.Cut(link, ":")
		if _, err := e.byRef(ref); err != nil {
			return fmt.Errorf("could not get container for %s: %w", ref, err)
		}
	}
	return nil
}

// networkWarnings describes the node's findings that break a container's networks.
func (e *Engine) networkWarnings(ctx context.Context, s *standalonepb.Spec) []string {
	if e.cfg.BridgeWarnings == nil || s.GetNetworkMode() != ownNetwork {
		return nil
	}
	return e.cfg.BridgeWarnings(ctx)
}

// warningsOf returns the warnings about a new container's settings.
func warningsOf(r record) (warnings []string) {
	s := r.state.GetSpec()
	if s.GetNetworkMode() == hostNetwork && len(s.GetPorts()) > 0 {
		warnings = append(warnings, "Published ports are discarded when using host network mode")
	}
	if limits := s.GetTask().GetLimits(); limits.GetOomKillDisable() && limits.GetMemoryBytes() == 0 {
		warnings = append(warnings, "The OOM killer is disabled without a memory limit, so the container can exhaust the host's memory.")
	}
	if volumepolicy.NeedsCluster(pod.Main(s.GetTask()).GetLabels()) {
		warnings = append(warnings, "The labels muster.backup and muster.standby have no effect on a container. Put them on its volumes.")
	}
	if p, err := platforms.Parse(r.image.Platform); err == nil && s.GetPlatform() == "" && !platforms.Default().Match(p) {
		warnings = append(warnings, fmt.Sprintf("The image's platform (%s) does not match the host's (%s), and no platform was requested.",
			r.image.Platform, platforms.Format(platforms.DefaultSpec())))
	}
	return warnings
}

// createResources creates a container's record, volumes and file system, or none of them.
func (e *Engine) createResources(ctx context.Context, r record) (err error) {
	var volumes []string
	defer func() {
		if err != nil {
			e.purge(ctx, r.state.GetId(), volumes)
		}
	}()
	commit, err := e.records.begin(r)
	if err != nil {
		return fmt.Errorf("save the container: %w", err)
	}
	if volumes, err = createVolumes(ctx, e.cfg.Volumes, r.state.GetMounts()); err != nil {
		return err
	}
	if err := e.cfg.Runtime.Create(ctx, describe(r.state, r.image)); err != nil {
		return err
	}
	if err := commit(); err != nil {
		return fmt.Errorf("save the container: %w", err)
	}
	return nil
}

// purge deletes the resources of a container that the engine does not list. It also deletes the given volumes. After a
// failure, the record remains, and the next daemon tries again.
func (e *Engine) purge(ctx context.Context, containerID string, volumes []string) {
	err := e.cfg.Runtime.Remove(ctx, containerID)
	if err == nil {
		err = removeVolumes(e.cfg.Volumes, volumes)
	}
	if err == nil {
		err = e.records.remove(containerID)
	}
	if err != nil && ctx.Err() == nil {
		e.cfg.Log.WarnContext(ctx, "cannot delete the remains of a container: will retry when the daemon restarts", "container", containerID, "err", err)
	}
}
