package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/proto/call"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

type storageClient = standalonepb.StorageServiceClient

var errStandbyKept = errors.New("not confirmed: nothing was changed; --force skips the question")

func newStandbyCommand(env *command.Env) *cobra.Command {
	return command.Group("standby", "Manage the standbys on this host, without a manager",
		newStandbyListCommand(env),
		newStandbyRestoreCommand(env),
		newStandbyRemoveCommand(env),
	)
}

// withStandbyHint adds the alternative to the error of a command that needs a manager.
func withStandbyHint(env *command.Env, cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if call.IsOnWorker(err) || call.IsNoCluster(err) {
			fmt.Fprintln(env.Err, `muster: if no manager is left, run "muster volume standby restore VOLUME" on the standby's host`)
		}
		return err
	}
	return cmd
}

func listStandbys(ctx context.Context, node storageClient) ([]*standalonepb.LocalStandby, error) {
	r, err := node.ListLocalStandbys(ctx, &standalonepb.ListLocalStandbysRequest{})
	return r.GetStandbys(), err
}

func findStandby(ctx context.Context, node storageClient, id string) (*standalonepb.LocalStandby, error) {
	list, err := listStandbys(ctx, node)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(list, func(s *standalonepb.LocalStandby) bool { return s.GetId() == id }); i >= 0 {
		return list[i], nil
	}
	return nil, fmt.Errorf(`this host has no standby %s: see "muster volume standby ls": %w`, text.Quote(id), errdefs.ErrNotFound)
}

// standbyTime returns the time and the age of a standby's data.
func standbyTime(s *standalonepb.LocalStandby, now time.Time) (at, age string) {
	if captured := s.GetRound().GetCapturedAt(); captured != nil {
		return captured.AsTime().Format(time.RFC3339), human.Ago(captured, now)
	}
	return "an unknown time", "unknown"
}

func newStandbyListCommand(env *command.Env) *cobra.Command {
	return noun.List[storageClient, *standalonepb.LocalStandby]{
		Connect: command.Client(env, standalonepb.NewStorageServiceClient),
		Table: func() render.Table {
			return render.Table{
				{Field: "ID", Header: "STANDBY"},
				{Field: "Volume", Header: "VOLUME"},
				{Field: "CapturedSince", Header: "CAPTURED"},
				{Field: "Size", Header: "SIZE"},
				{Field: "Status", Header: "STATUS"},
				{Field: "CapturedAt", Header: "CAPTURED AT", Hidden: true},
				{Field: "Cluster", Header: "CLUSTER", Hidden: true},
				{Field: "Group", Header: "GROUP", Hidden: true},
			}
		},
		Find: func(ctx context.Context, node storageClient, _ []string, _ filter.Values) ([]*standalonepb.LocalStandby, error) {
			return listStandbys(ctx, node)
		},
		Rows: noun.Each(func(s *standalonepb.LocalStandby) render.Row {
			at, age := standbyTime(s, env.Now())
			state := "orphaned"
			if s.GetOrdered() {
				state = "managed"
			}
			return render.Row{
				"ID": s.GetId(), "Volume": s.GetVolume(), "CapturedSince": age, "Size": human.Size(s.GetSizeBytes()), "Status": state,
				"CapturedAt": at, "Cluster": s.GetClusterId(), "Group": strings.Join(s.GetGroup(), ","),
			}
		}),
	}.Command(env, &cobra.Command{
		Use: "ls [OPTIONS]", Aliases: []string{"list"}, Short: "List this host's standbys, including those of former clusters", Args: command.NoArgs,
	})
}

func newStandbyRestoreCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] STANDBY",
		Short: "Turn a standby on this host into a volume",
		Long: "Turn a standby, and those that were captured with it, into volumes on this host. This uses up the standbys, and replaces no existing volume. " +
			`Nothing stops the writers of the original, so use "muster volume failover" if a manager is reachable.`,
		Args: command.ExactArgs(1),
	}
	var to []string
	flags.Repeatable(flags.Var(cmd.Flags(), "to", "", "name of the new volume; OLD=NEW names another volume of the same capture", flags.Name, flags.Append(&to)))
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return restoreStandby(cmd.Context(), env, args[0], to) }
	return cmd
}

func restoreStandby(ctx context.Context, env *command.Env, id string, to []string) error {
	node, err := command.Client(env, standalonepb.NewStorageServiceClient)()
	if err != nil {
		return err
	}
	s, err := findStandby(ctx, node, id)
	if err != nil {
		return err
	}
	r := &standalonepb.RestoreLocalStandbyRequest{Id: id}
	for _, pair := range to {
		source, target, both := strings.Cut(pair, "=")
		if !both {
			source, target = s.GetVolume(), pair
		}
		if target == "" || r.GetTargets()[source] != "" {
			return command.Misusef("--to %s: give each volume one name", text.Quote(pair))
		}
		put(&r.Targets)([2]string{source, target})
	}
	restored, err := node.RestoreLocalStandby(ctx, r)
	if err != nil {
		return err
	}
	at, _ := standbyTime(s, env.Now())
	fmt.Fprintf(env.Err, "The data is from %s. Later writes are not included.\n", at)
	if policy.TornCopies(nil, s.GetRound(), nil).Standby {
		env.Warn("the data " + policy.NotFrozen)
	}
	if s.GetPartial() {
		env.Warn("the standby lacks other volumes of the same container")
	}
	fmt.Fprintln(env.Out, strings.Join(restored.GetVolumes(), "\n"))
	return nil
}

func newStandbyRemoveCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm [OPTIONS] STANDBY [STANDBY...]", Aliases: []string{"remove"}, Short: "Remove standbys that no reachable cluster manages", Args: command.MinArgs(1),
	}
	var force bool
	flags.On(cmd.Flags(), &force, "force", "f", "do not prompt for confirmation")
	return noun.Remove[storageClient]{
		Connect: command.Client(env, standalonepb.NewStorageServiceClient),
		Remove: func(ctx context.Context, node storageClient, id string) ([]string, error) {
			s, err := findStandby(ctx, node, id)
			if err != nil {
				return nil, err
			}
			at, _ := standbyTime(s, env.Now())
			if !force && !env.Confirmed(ctx, fmt.Sprintf("Standby %s from %s may be the last copy of volume %s. Delete it?", id, at, s.GetVolume())) {
				return nil, errStandbyKept
			}
			_, err = node.RemoveLocalStandby(ctx, &standalonepb.RemoveLocalStandbyRequest{Id: id})
			return []string{id}, err
		},
	}.Command(env, cmd)
}
