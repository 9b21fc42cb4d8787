package volume

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/local"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/spec"
)

func newCreateCommand(env *command.Env) *cobra.Command {
	v, usage := &clusterpb.VolumeSpec{}, &clusterpb.VolumePolicy{}
	cmd := &cobra.Command{
		Use:   "create [OPTIONS] [VOLUME]",
		Short: "Create a volume",
		Long:  "Create a volume with options, labels or a usage policy. A node provisions it when a task first needs it. A volume without options is created automatically when a service or container mounts it. On a node that is not a manager, the volume is created on that node.",
		Args:  command.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			v.Name = id.New()
			if len(args) > 0 {
				v.Name = args[0]
			}
			return runCreate(cmd.Context(), env, v, usage)
		},
	}
	fs := cmd.Flags()
	flags.Default(flags.Var(fs, "driver", "d", "driver: "+docker.VolumeDriver, flags.OneOf([]string{docker.VolumeDriver}, map[string]bool{docker.VolumeDriver: true}), func(bool) {}), docker.VolumeDriver)
	flags.Repeatable(flags.Var(fs, "label", "", "volume label", flags.Label, put(&v.Labels)))
	flags.Repeatable(flags.Var(fs, "opt", "o", "mount option as in mount(8): type=TYPE, device=DEVICE and o=OPTIONS; or size=BYTES to limit the size", flags.Pair, put(&v.Options)))
	policyFlags(cmd, v, usage)
	protectionFlags(cmd, &v.Labels, new([]string))
	return cmd
}

func runCreate(ctx context.Context, env *command.Env, v *clusterpb.VolumeSpec, usage *clusterpb.VolumePolicy) error {
	if err := cmp.Or(spec.ValidateVolume(v), spec.ValidateVolumePolicy(v, usage)); err != nil {
		return err
	}
	volumes, err := local.Client(env, catalog.NewVolumes)()
	if err != nil {
		return err
	}
	created, err := volumes.Create(ctx, &controlpb.CreateVolumeRequest{Spec: v, Policy: usage})
	if err == nil && created.InCluster {
		err = checkApplied(env, created.VolumeView, v.GetLabels())
	}
	if err != nil {
		return err
	}
	if !created.InCluster && policy.NeedsCluster(v.GetLabels()) {
		env.Warn(`no manager has checked the backup and standby settings yet: see "muster volume inspect --pretty ` + v.GetName() + `" on a manager`)
	}
	for _, secret := range slices.Compact(slices.Sorted(maps.Values(usage.GetSecrets()))) {
		noun.WarnIfMounted(ctx, env, secret)
	}
	fmt.Fprintln(env.Out, v.GetName())
	return nil
}
