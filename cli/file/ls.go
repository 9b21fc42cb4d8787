package file

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
)

func (g group) newListCommand() *cobra.Command {
	name := func(v *controlpb.FileView) string { return v.GetFile().GetSpec().GetName() }
	return noun.List[controlpb.FileServiceClient, *controlpb.FileView]{
		Connect: g.connect,
		Table:   table,
		Filters: filter.Files(),
		Find: func(ctx context.Context, files controlpb.FileServiceClient, _ []string, _ filter.Values) ([]*controlpb.FileView, error) {
			all, err := client.ListFiles(ctx, files, g.kind)
			if err != nil {
				return nil, fmt.Errorf("list %ss: %w", g.word, err)
			}
			return all, nil
		},
		Compare: func(a, b *controlpb.FileView) int { return cmp.Compare(name(a), name(b)) },
		Rows:    noun.Each(func(v *controlpb.FileView) render.Row { return row(v, g.env.Now()) }),
	}.Command(g.env, &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List " + g.word + "s",
		Args:    command.NoArgs,
	})
}

func table() render.Table {
	return render.Table{
		{Field: "ID", Header: "ID"},
		{Field: "Name", Header: "NAME"},
		{Field: "Revision", Header: "REVISION"},
		{Field: "CreatedAt", Header: "CREATED"},
		{Field: "UpdatedAt", Header: "UPDATED"},
		{Field: "Services", Header: "SERVICES"},
		{Field: "Labels", Header: "LABELS", Hidden: true},
		{Field: "Driver", Header: "DRIVER", Hidden: true},
	}
}

func row(v *controlpb.FileView, now time.Time) render.Row {
	f := v.GetFile()
	at := func(t *timestamppb.Timestamp) render.Cell {
		return render.Cell{Value: t.AsTime().Format(time.RFC3339), Shown: human.Ago(t, now)}
	}
	return render.Row{
		"ID":        f.GetId(),
		"Name":      f.GetSpec().GetName(),
		"Revision":  file.Present(f).GetNumber(),
		"CreatedAt": at(f.GetCreatedAt()),
		"UpdatedAt": at(f.GetUpdatedAt()),
		"Services":  users(v),
		"Labels":    strings.Join(human.Pairs(f.GetSpec().GetLabels()), ","),
		"Driver":    f.GetSpec().GetDriver(),
	}
}

// users lists the services that use the secret or config. If a service uses an earlier revision, its name is followed
// by the number of that revision.
func users(v *controlpb.FileView) string {
	var names []string
	for _, u := range v.GetUsers() {
		name := u.GetName()
		if u.GetRevision() != file.Present(v.GetFile()).GetNumber() {
			name += fmt.Sprintf(" (revision %d)", u.GetRevision())
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}
