package backup

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupstore"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
)

func newListCommand(env *command.Env) *cobra.Command {
	store := new(backupstore.Options)
	cmd := &cobra.Command{
		Use:     "ls [OPTIONS] [DESTINATION]",
		Aliases: []string{"list"},
		Short:   "List scheduled backups",
		Long: "List the cluster's backups at the destination of its schedule, oldest first. With DESTINATION, a directory on this host or " +
			"s3://BUCKET[/PREFIX], list the backups of all clusters there. No daemon is needed in that case.",
		Args: command.MaxArgs(1),
	}
	store.AddFlags(cmd.Flags())
	return noun.List[*backupstore.Options, backupstore.File]{
		Connect: func() (*backupstore.Options, error) { return store, nil },
		Table: func() render.Table {
			return render.Table{{Field: "Name", Header: "NAME"}, {Field: "Taken", Header: "TAKEN"}, {Field: "Size", Header: "SIZE"}}
		},
		Find: func(ctx context.Context, store *backupstore.Options, args []string, _ filter.Values) ([]backupstore.File, error) {
			if len(args) > 0 {
				return store.List(ctx, env, args[0])
			}
			if err := store.CheckUnused(); err != nil {
				return nil, err
			}
			return listScheduled(ctx, env)
		},
		Compare: lineage.Compare,
		Notes:   backupstore.Forks,
		Rows: noun.Each(func(f backupstore.File) render.Row {
			return render.Row{"Name": f.String(), "Taken": f.At.Format(time.RFC3339), "Size": human.Size(f.SizeBytes)}
		}),
	}.Command(env, cmd)
}

// listScheduled requests the list of backups from the leader, because the leader has the destination's access key.
func listScheduled(ctx context.Context, env *command.Env) (files []backupstore.File, _ error) {
	backups, err := command.Client(env, backuppb.NewBackupServiceClient)()
	if err != nil {
		return nil, err
	}
	stored, err := client.ListBackups(ctx, backups, env.Err)
	for _, f := range stored {
		if name, ok := backup.ParseFileName(f.GetName()); ok {
			files = append(files, backupstore.File{FileName: name, SizeBytes: f.GetSizeBytes()})
		}
	}
	return files, err
}
