package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func newBackupsTestCommand(env *command.Env) *cobra.Command {
	var quiet bool
	cmd := &cobra.Command{
		Use:   "test [OPTIONS] VOLUME",
		Short: "Run a volume's service on a copy of its newest backup",
		Long: "Restore the newest backup of a volume to a scratch copy, and start the volume's service on it without a network. " +
			`When the service is ready, run the command from "volume update --backup-test", if there is one. Then remove the copy. ` +
			"The live service is not affected. The exit status is 1 if the backup fails, or if the test cannot run.",
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			api, err := command.Client(env, backuppb.NewBackupTestServiceClient)()
			if err != nil {
				return err
			}
			return client.AwaitLeader(cmd.Context(), env.Err, func() error { return runBackupTest(cmd.Context(), env, api, args[0], quiet) })
		},
	}
	flags.On(cmd.Flags(), &quiet, "quiet", "q", "show only failures")
	return cmd
}

func runBackupTest(ctx context.Context, env *command.Env, api backuppb.BackupTestServiceClient, name string, quiet bool) error {
	stream, err := api.TestVolumeBackup(ctx, &backuppb.TestVolumeBackupRequest{Name: name})
	if err != nil {
		return err
	}
	var failures []error
	for {
		r, err := stream.Recv()
		switch t := r.GetResult(); {
		case errors.Is(err, io.EOF):
			return errors.Join(failures...)
		case err != nil:
			return errors.Join(append(failures, err)...)
		case t.GetErr() != "":
			printCommand(env.Err, t)
			printOutput(env.Err, t)
			failures = append(failures, fmt.Errorf("the backup of volume %s failed its test: %s", name, t.GetErr()))
		case quiet:
		case t != nil:
			printCommand(env.Err, t)
			printOutput(env.Out, t)
			fmt.Fprintf(env.Out, "Backup %.8s of volume %s, taken at %s, passed its test.\n", t.GetBackupIds()[name], name, t.GetCapturedAt().AsTime().Format(time.RFC3339))
		default:
			fmt.Fprintln(env.Err, command.Printable(r.GetMessage()))
		}
	}
}

func printCommand(w io.Writer, t *clusterpb.BackupTest) {
	if t.GetCommand() != "" {
		fmt.Fprintln(w, "Test: "+command.Printable(t.GetCommand()))
	}
}

func printOutput(w io.Writer, t *clusterpb.BackupTest) {
	for line := range strings.Lines(t.GetOutput()) {
		fmt.Fprintln(w, command.Printable(strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "\t", "  ")))
	}
}

// testResult describes the last test of a listed backup: "passed 2 days ago".
func testResult(b *backuppb.VolumeBackup, now time.Time) string {
	var results []string
	if at := b.GetTestFailedAt(); at != nil {
		results = append(results, "failed "+human.Ago(at, now))
	}
	if at := b.GetTestPassedAt(); at != nil {
		results = append(results, "passed "+human.Ago(at, now))
	}
	return strings.Join(results, ", ")
}
