package containerd

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/internal/withhold"
)

// RefreshFiles updates the live secrets and configs of a container. It may run concurrently with all other methods.
func (x *Executor) RefreshFiles(ctx context.Context, r executor.Request) error {
	node := x.node
	node.IP = r.NodeIP
	return x.cfg.Files.Refresh(ctx, r.Task, node)
}

// makeFiles creates a container's secrets and configs, and returns their mounts. The writable ones are removed with the
// container's directory.
func (x *Executor) makeFiles(t *clusterpb.Task, node template.Node, user specs.User) ([]specs.Mount, error) {
	readOnly, err := x.cfg.Files.Make(t, node)
	if err != nil {
		return nil, err
	}
	writable, err := x.cfg.Files.MakeWritable(t, filepath.Join(x.taskDir(t.GetId()), "configs"), user)
	return slices.Concat(readOnly, writable), err
}

// withholdSecrets moves the arguments and variables that may derive from a secret out of the OCI spec, to the tmpfs of
// the task's secrets.
func (x *Executor) withholdSecrets(t *clusterpb.Task, img *images.Image, ociSpec *specs.Spec) error {
	c := pod.Main(t.GetSpec())
	confidential := func(ref *clusterpb.FileReference) bool {
		return ref.GetEnv() && (ref.GetKind() == file.Secret || file.Resolved(t.GetFiles(), ref).GetTemplate())
	}
	if !slices.ContainsFunc(c.GetFiles(), confidential) {
		return nil
	}
	public := slices.Concat(publicEnv(t, img, ociSpec), c.GetCommand(), c.GetArgs(), img.Config.Entrypoint, img.Config.Cmd)
	return withhold.Apply(ociSpec, public, x.cfg.Files.Dir(t.GetId()))
}

// redactCommand removes a command that may derive from a secret from runc's error, which becomes the task's status.
func redactCommand(err error, ociSpec *specs.Spec) error {
	short := shortenError(toErrdefs(err))
	if !errors.Is(short, executor.ErrCommand) || !withhold.HidesCommand(ociSpec) {
		return err
	}
	parts := strings.Split(short.Error(), ": ")
	return errors.New("exec: (a command that may contain a secret): " + parts[len(parts)-1])
}
