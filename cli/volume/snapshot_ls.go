package volume

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func newSnapshotListCommand(env *command.Env) *cobra.Command {
	var node string
	var replaced bool
	cmd := noun.List[*command.Env, *nodepb.VolumeSnapshot]{
		Connect: func() (*command.Env, error) { return env, nil },
		Table:   snapshotTable,
		Find: func(ctx context.Context, env *command.Env, args []string, _ filter.Values) ([]*nodepb.VolumeSnapshot, error) {
			list, err := listSnapshots(ctx, env, strings.Join(args, ""), node)
			if replaced {
				return list.GetReplaced(), err
			}
			return list.GetSnapshots(), err
		},
		Rows: noun.Each(snapshotRow),
	}.Command(env, &cobra.Command{
		Use:     "ls [OPTIONS] [VOLUME]",
		Aliases: []string{"list"},
		Short:   "List snapshots, oldest first",
		Args:    command.MaxArgs(1),
	})
	snapshotNodeFlag(cmd, &node)
	flags.On(cmd.Flags(), &replaced, "replaced", "", "list the data that restores have replaced, which is kept for a day")
	return cmd
}

func snapshotTable() render.Table {
	return render.Table{
		{Field: "Volume", Header: "VOLUME"},
		{Field: "Name", Header: "SNAPSHOT"},
		{Field: "Node", Header: "NODE"},
		{Field: "CreatedSince", Header: "CREATED"},
		{Field: "Size", Header: "SIZE"},
		{Field: "Method", Header: "METHOD"},
		{Field: "Pause", Header: "PAUSE"},
		{Field: "Held", Header: "HELD"},
		{Field: "ID", Header: "ID", Hidden: true},
		{Field: "CreatedAt", Header: "CREATED AT", Hidden: true},
		{Field: "Volumes", Header: "VOLUMES", Hidden: true},
	}
}

func snapshotRow(v *nodepb.VolumeSnapshot) render.Row {
	method := "copy"
	if v.GetReflink() {
		method = "reflink"
	}
	return render.Row{
		"Volume":       v.GetVolume(),
		"Name":         v.GetName(),
		"Node":         v.GetHostname(),
		"CreatedSince": human.Ago(v.GetCreatedAt(), time.Now()),
		"Size":         human.Size(v.GetSizeBytes()),
		"Method":       method,
		"Pause":        snapshotPause(v),
		"Held":         strconv.FormatBool(v.GetHeld()),
		"ID":           v.GetId(),
		"CreatedAt":    v.GetCreatedAt().AsTime().Format(time.RFC3339),
		"Volumes":      strings.Join(v.GetGroup(), ","),
	}
}

func snapshotPause(v *nodepb.VolumeSnapshot) string {
	return v.GetPause().AsDuration().Round(100 * time.Microsecond).String()
}
