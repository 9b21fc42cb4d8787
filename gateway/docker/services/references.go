package services

import (
	"cmp"
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// readSpec decodes a service spec from the body. It rewrites references to networks, secrets and configs
// to use names. The "have" argument lists the secrets and configs that the service already uses.
func (a *api) readSpec(ctx context.Context, c *rest.Call, have []*clusterpb.ResolvedFile) (s decode.ServiceSpec, err error) {
	if err := c.Decode(&s); err != nil {
		return s, err
	}
	if s.TaskTemplate.ContainerSpec == nil {
		return s, rest.Invalidf("TaskTemplate.ContainerSpec is missing: services run containers")
	}
	err = cmp.Or(a.nameNetworks(ctx, s.Networks), a.nameNetworks(ctx, s.TaskTemplate.Networks))
	for _, ref := range s.TaskTemplate.ContainerSpec.Secrets {
		if err == nil && ref != nil {
			ref.SecretName, err = a.fileName(ctx, have, file.Secret, ref.SecretID, ref.SecretName)
		}
	}
	for _, ref := range s.TaskTemplate.ContainerSpec.Configs {
		if err == nil && ref != nil {
			ref.ConfigName, err = a.fileName(ctx, have, file.Config, ref.ConfigID, ref.ConfigName)
		}
	}
	return s, err
}

func (a *api) nameNetworks(ctx context.Context, list []swarm.NetworkAttachmentConfig) error {
	for i, attachment := range list {
		if attachment.Target == "" {
			return rest.Invalidf("Networks[%d].Target is missing: specify a network name or ID", i)
		}
		if attachment.Target == docker.DriverBridge {
			continue
		}
		r, err := controlpb.NewNetworkServiceClient(a.conn).GetNetwork(ctx, &controlpb.GetNetworkRequest{Network: attachment.Target})
		if errdefs.IsNotFound(err) && a.isDefaultBridge(ctx, attachment.Target) {
			list[i].Target = docker.DriverBridge
			continue
		}
		if err != nil {
			return rest.Missing(err, "network", attachment.Target)
		}
		list[i].Target = r.GetNetwork().GetSpec().GetName()
	}
	return nil
}

func (a *api) isDefaultBridge(ctx context.Context, id string) bool {
	r, _ := standalonepb.NewBridgeServiceClient(a.conn).GetBridge(ctx, &standalonepb.GetBridgeRequest{Bridge: id})
	return r.GetBridge().GetSpec().GetName() == docker.DriverBridge
}

// fileName returns the name of a secret or config that is specified by full ID, by name, or by
// both. If both are given, they must agree. A service may keep a removed secret or config that it already uses.
func (a *api) fileName(ctx context.Context, have []*clusterpb.ResolvedFile, kind clusterpb.FileKind, id, name string) (string, error) {
	if id == "" {
		return name, nil
	}
	for _, r := range have {
		if r.GetFileId() == id && r.GetKind() == kind && (name == "" || name == r.GetName()) {
			return r.GetName(), nil
		}
	}
	r, err := controlpb.NewFileServiceClient(a.conn).GetFile(ctx, &controlpb.GetFileRequest{Kind: kind, File: id})
	switch f := r.GetFile().GetFile(); {
	case errdefs.IsNotFound(err): // as in Docker; a client would take 404 to mean that the service is gone
		return "", rest.Invalidf("%s not found: %s", file.Word(kind), id)
	case err != nil:
		return "", err
	case f.GetId() != id:
		return "", rest.Invalidf("%s is not the full ID of a %s", text.Quote(id), file.Word(kind))
	case name != "" && name != f.GetSpec().GetName():
		return "", rest.Invalidf("%s is the ID of %s, not of %s", id, file.Name(f.GetSpec()), text.Quote(name))
	default:
		return f.GetSpec().GetName(), nil
	}
}

// addedFiles returns the references in a result of readSpec that have the ID of a secret or config that the service does
// not use yet.
func addedFiles(s decode.ServiceSpec, have []*clusterpb.ResolvedFile) (added []*clusterpb.FileReference) {
	add := func(kind clusterpb.FileKind, id, name string) {
		ref := &clusterpb.FileReference{Kind: kind, Name: name}
		if id != "" && id != file.Resolved(have, ref).GetFileId() {
			added = append(added, ref)
		}
	}
	for _, ref := range s.TaskTemplate.ContainerSpec.Secrets {
		if ref != nil {
			add(file.Secret, ref.SecretID, ref.SecretName)
		}
	}
	for _, ref := range s.TaskTemplate.ContainerSpec.Configs {
		if ref != nil {
			add(file.Config, ref.ConfigID, ref.ConfigName)
		}
	}
	return added
}
