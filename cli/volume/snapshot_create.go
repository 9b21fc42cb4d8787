package volume

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func newSnapshotCreateCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create [OPTIONS] VOLUME [VOLUME...]",
		Short: "Take a snapshot of volumes, even while they are in use",
		Long: "Take a crash-consistent snapshot of volumes on one node, and of the other volumes that their containers write to. " +
			"The containers are frozen briefly. The snapshot stays on the node's disk.",
		Args: command.MinArgs(1),
	}
	r, quiet := &nodepb.CreateVolumeSnapshotRequest{}, false
	fs := cmd.Flags()
	flags.Var(fs, "name", "", "name of the snapshot (default a generated name)", flags.Name, flags.Into(&r.Snapshot))
	flags.Var(fs, "max-pause", "", "fail if the containers have been frozen for this long (default the volume's limit, or 30s)", flags.AtLeast(time.Millisecond), flags.Into(&r.MaxPause))
	flags.On(fs, &r.Only, "only", "", "omit the other volumes that the containers write to")
	flags.On(fs, &quiet, "quiet", "q", "print only the name of the snapshot")
	snapshotNodeFlag(cmd, &r.Node)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		r.Volumes = names
		resp, err := callSnapshots(cmd.Context(), env, snapshotClient.CreateVolumeSnapshot, r)
		if err != nil || len(resp.GetSnapshots()) == 0 {
			return err
		}
		v := resp.GetSnapshots()[0]
		fmt.Fprintln(env.Out, command.Printable(v.GetName()))
		if v.GetConsistency() == snapshothook.Unprepared {
			env.Warn("the snapshot " + policy.NotFrozen)
		}
		if !quiet {
			fmt.Fprintf(env.Err, "captured %s with a pause of %s\n", command.Printable(strings.Join(v.GetGroup(), ", ")), snapshotPause(v))
		}
		return nil
	}
	return cmd
}
