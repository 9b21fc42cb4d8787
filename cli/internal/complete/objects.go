package complete

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// imageNames lists the tagged images on this node as REPOSITORY:TAG.
func imageNames(ctx context.Context, env *command.Env, _ []string) (names []string, _ error) {
	node, err := env.Images()
	if err != nil {
		return nil, err
	}
	all, err := client.ListImages(ctx, node)
	for _, i := range all {
		if repository, tag := human.SplitImage(i.GetName()); tag != human.NoTag {
			names = append(names, repository+":"+tag)
		}
	}
	return names, err
}

func receiverNames(ctx context.Context, env *command.Env, _ []string) ([]string, error) {
	api, err := command.Client(env, controlpb.NewReceiverServiceClient)()
	if err != nil {
		return nil, err
	}
	r, err := api.ListReceivers(ctx, &controlpb.ListReceiversRequest{})
	var names []string
	for _, receiver := range r.GetReceivers() {
		names = append(names, receiver.GetSpec().GetName())
	}
	return names, err
}

// nodeSpecs returns the spec of the named node, or of all nodes if none is named yet.
func nodeSpecs(ctx context.Context, env *command.Env, named []string) (specs []*clusterpb.NodeSpec, _ error) {
	api, err := command.Client(env, controlpb.NewNodeServiceClient)()
	if err != nil {
		return nil, err
	}
	all, err := client.ListNodes(ctx, api)
	for _, v := range all {
		if len(named) == 0 || named[0] == v.GetNode().GetDescription().GetHostname() {
			specs = append(specs, v.GetNode().GetSpec())
		}
	}
	return specs, err
}

func nodeLabels(ctx context.Context, env *command.Env, args []string) (keys []string, _ error) {
	specs, err := nodeSpecs(ctx, env, args)
	for _, s := range specs {
		keys = slices.AppendSeq(keys, maps.Keys(s.GetLabels()))
	}
	return keys, err
}

func nodeTaints(ctx context.Context, env *command.Env, args []string) (keys []string, _ error) {
	specs, err := nodeSpecs(ctx, env, args)
	for _, s := range specs {
		keys = append(keys, each(s.GetTaints(), func(taint string) string { return taint[:strings.IndexAny(taint+":", "=:")] })...)
	}
	return keys, err
}

func volumeLabels(ctx context.Context, env *command.Env, args []string) (keys []string, _ error) {
	api, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return nil, err
	}
	all, err := client.ListVolumes(ctx, api)
	for _, v := range all {
		if s := v.GetVolume().GetSpec(); len(args) == 0 || args[0] == s.GetName() {
			keys = slices.AppendSeq(keys, maps.Keys(s.GetLabels()))
		}
	}
	return keys, err
}

// snapshotNames lists the snapshots of the volume that the first argument names, or of all volumes.
func snapshotNames(ctx context.Context, env *command.Env, args []string) ([]string, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	request := &nodepb.ListVolumeSnapshotsRequest{Name: cmp.Or(args...)}
	r, err := controlpb.NewVolumeServiceClient(conn).ListVolumeSnapshots(ctx, request)
	if call.IsNoCluster(err) || call.IsOnWorker(err) {
		r, err = standalonepb.NewStorageServiceClient(conn).ListVolumeSnapshots(ctx, request)
	}
	return each(append(r.GetSnapshots(), r.GetReplaced()...), (*nodepb.VolumeSnapshot).GetName), err
}

func standbyIDs(ctx context.Context, env *command.Env, _ []string) ([]string, error) {
	node, err := command.Client(env, standalonepb.NewStorageServiceClient)()
	if err != nil {
		return nil, err
	}
	r, err := node.ListLocalStandbys(ctx, &standalonepb.ListLocalStandbysRequest{})
	return each(r.GetStandbys(), (*standalonepb.LocalStandby).GetId), err
}

// backupIDs lists the backups of the volume that the first argument names.
func backupIDs(ctx context.Context, env *command.Env, args []string) (ids []string, _ error) {
	api, err := command.Client(env, backuppb.NewVolumeBackupServiceClient)()
	if err != nil {
		return nil, err
	}
	stream, err := api.ListVolumeBackups(ctx, &backuppb.ListVolumeBackupsRequest{Name: cmp.Or(args...)})
	for err == nil {
		var r *backuppb.ListVolumeBackupsResponse
		r, err = stream.Recv()
		ids = append(ids, each(r.GetBackups(), func(b *backuppb.VolumeBackup) string { return backupprogress.ShortID(b.GetBackup()) })...)
		for _, b := range r.GetBackups() {
			if name := b.GetBackup().GetName(); name != "" {
				ids = append(ids, name)
			}
		}
	}
	if errors.Is(err, io.EOF) {
		return ids, nil
	}
	return nil, err
}

// visibleUsers returns all users, or only the caller if it may not list them.
func visibleUsers(ctx context.Context, env *command.Env) ([]*clusterpb.User, error) {
	api, err := command.Client(env, accesspb.NewUserServiceClient)()
	if err != nil {
		return nil, err
	}
	if all, err := client.ListUsers(ctx, api); err == nil {
		return all, nil
	}
	r, err := api.WhoAmI(ctx, &accesspb.WhoAmIRequest{})
	return []*clusterpb.User{r.GetUser()}, err
}

func userNames(ctx context.Context, env *command.Env, _ []string) ([]string, error) {
	all, err := visibleUsers(ctx, env)
	return each(all, (*clusterpb.User).GetName), err
}

func credentialIDs(ctx context.Context, env *command.Env, _ []string) (ids []string, _ error) {
	all, err := visibleUsers(ctx, env)
	for _, u := range all {
		for _, c := range u.GetCredentials() {
			ids = append(ids, human.ID(c.GetId(), false))
		}
	}
	return ids, err
}

func roleNames(context.Context, *command.Env, []string) ([]string, error) {
	return each(access.AllRoles(), access.RoleName), nil
}

func permissionVerbs(context.Context, *command.Env, []string) ([]string, error) {
	return slices.Concat(slices.Collect(maps.Values(access.Verbs(access.Admin)))...), nil
}

// permissionKinds lists the kinds of objects that have the verb in the first argument.
func permissionKinds(_ context.Context, _ *command.Env, args []string) (kinds []string, _ error) {
	for kind, verbs := range access.Verbs(access.Admin) {
		if slices.Contains(verbs, cmp.Or(args...)) {
			kinds = append(kinds, kind)
		}
	}
	return kinds, nil
}
