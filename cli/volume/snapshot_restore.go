package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/cli/internal/volumewatch"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/proto/access"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// snapshotRestore holds the flags of "volume snapshot restore".
type snapshotRestore struct {
	node        string
	to          []string
	force, only bool
}

func newSnapshotRestoreCommand(env *command.Env) *cobra.Command {
	var o snapshotRestore
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] VOLUME SNAPSHOT",
		Short: "Return volumes to a snapshot, or create volumes from it",
		Long: "Replace the contents of a volume, and of the volumes that were captured with it, with a snapshot. " +
			"Their tasks are restarted; stop standalone containers first. With --to, create new volumes instead. All snapshots are kept. " +
			"The replaced data is kept for a day, and the command prints how to bring it back.",
		Args: command.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), env, args[0], args[1]) },
	}
	fs := cmd.Flags()
	flags.Repeatable(flags.Var(fs, "to", "", "create a volume with this name; OLD=NEW names the copy of another volume in the snapshot", flags.Name, flags.Append(&o.to)))
	flags.On(fs, &o.force, "force", "f", "do not prompt for confirmation")
	flags.On(fs, &o.only, "only", "", "omit the other volumes in the snapshot")
	snapshotNodeFlag(cmd, &o.node)
	return cmd
}

func (o snapshotRestore) run(ctx context.Context, env *command.Env, name, ref string) error {
	v, err := findSnapshot(ctx, env, name, o.node, ref)
	if err != nil {
		return err
	}
	if o.only {
		v.Group = []string{name}
	}
	r, err := o.request(v)
	if err != nil {
		return err
	}
	var guide *undo.Guide
	if len(o.to) == 0 {
		if err := permit.Check(ctx, env, access.UseVolume, name); err != nil {
			return err
		}
		listCopies(ctx, env, name, true).show(env)
		guide = undo.ForSnapshot(ctx, env, v.GetNodeId(), v.GetId(), r.GetVolumes()...)
		guide.Warn()
	}
	action := fmt.Sprintf("The snapshot was taken %s. These volumes lose all later changes, and their tasks are restarted:", strings.ToLower(human.Ago(v.GetCreatedAt(), time.Now())))
	if len(o.to) == 0 && !o.force && !env.Agreed(ctx, action, r.GetVolumes(), "Restore them?") {
		return errors.New("not confirmed: nothing was changed; --force skips the question")
	}
	resp, err := callSnapshots(ctx, env, snapshotClient.RestoreVolumeSnapshot, r)
	if resp.GetRestoreId() != "" {
		err = restorewatch.Follow(ctx, env, resp.GetRestoreId(), true)
	}
	if err != nil {
		return err
	}
	guide.Print(ctx)
	if resp.GetRestoreId() != "" {
		volumewatch.AwaitServices(ctx, env, name)
	}
	for _, other := range v.GetGroup() {
		if !slices.Contains(r.GetVolumes(), other) {
			env.Warn(fmt.Sprintf("the snapshot also has volume %s: restore it with --to %[1]s=NAME", other))
		}
	}
	for _, target := range policy.RestoreTargets(r) {
		fmt.Fprintln(env.Out, command.Printable(target))
	}
	return nil
}

func (o snapshotRestore) request(v *nodepb.VolumeSnapshot) (*nodepb.RestoreVolumeSnapshotRequest, error) {
	r := &nodepb.RestoreVolumeSnapshotRequest{Node: v.GetNodeId(), Snapshot: v.GetId()}
	if len(o.to) == 0 {
		r.Volumes = v.GetGroup()
	}
	for _, pair := range o.to {
		source, target, both := strings.Cut(pair, "=")
		if !both {
			source, target = v.GetVolume(), pair
		}
		if !slices.Contains(v.GetGroup(), source) {
			return nil, command.Misusef("--to %s: the volumes to restore are %s", text.Quote(pair), strings.Join(v.GetGroup(), ", "))
		}
		r.Volumes, r.Targets = append(r.Volumes, source), append(r.Targets, target)
	}
	return r, nil
}
