package containerd

import (
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/internal/withhold"
)

// withholdSecrets moves the arguments and variables that may derive from a secret out of the OCI spec, to the tmpfs of
// the task's secrets.
func withholdSecrets(x *Executor, t *clusterpb.Task, img *images.Image, ociSpec *specs.Spec) error {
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
