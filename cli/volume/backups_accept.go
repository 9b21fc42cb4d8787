package volume

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/internal/volume/retention"
	backuppb "github.com/muster/muster/proto/backup/v1"
)

func newBackupsAcceptCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "accept VOLUME [VOLUME...]",
		Short: "Accept that a volume has become empty or far smaller",
		Long: "If a backup is empty or far smaller than an earlier one, the earlier one is held, and a finding reports it. " +
			"Accept the change if it was intended. The finding ends, and retention applies to the held backups again after the next backup.\n\n" +
			"The command also dismisses the failures of backup tests that you have since changed or turned off. The newest backup is then no longer doubtful.",
		Args: command.MinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			for _, name := range args {
				err = errors.Join(err, acceptBackups(cmd.Context(), env, name))
			}
			return err
		},
	}
}

func acceptBackups(ctx context.Context, env *command.Env, name string) error {
	return backupprogress.WithClient(ctx, env, func(api backuppb.VolumeBackupServiceClient) error {
		stream, err := api.AcceptVolumeBackups(ctx, &backuppb.AcceptVolumeBackupsRequest{Name: name})
		found := false
		for err == nil {
			var r *backuppb.AcceptVolumeBackupsResponse
			r, err = stream.Recv()
			found = found || err == nil
			if r.GetDismissedFailures() > 0 {
				fmt.Fprintf(env.Out, "Dismissed the failures of the former tests of volume %s.\n", name)
			} else if err == nil {
				fmt.Fprintf(env.Out, "Accepted for volume %s: %s.\n", name, command.Printable(retention.Describe(r.GetDrop())))
			}
		}
		if errors.Is(err, io.EOF) && !found {
			fmt.Fprintf(env.Out, "Volume %s has no held backup.\n", name)
		}
		return err
	})
}
