package stack

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

func newListCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List stacks",
		Args:    command.NoArgs,
	}
	var only string
	flags.Var(cmd.Flags(), "stack", "", "list only this stack", flags.Name, flags.Into(&only))
	return noun.List[controlpb.StackServiceClient, *controlpb.StackView]{
		Connect: command.Client(env, controlpb.NewStackServiceClient),
		Table:   listTable,
		Find: func(ctx context.Context, stacks controlpb.StackServiceClient, _ []string, _ filter.Values) ([]*controlpb.StackView, error) {
			if only == "" {
				return client.ListStacks(ctx, stacks)
			}
			r, err := stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: only})
			return []*controlpb.StackView{r.GetStack()}, err
		},
		Rows: noun.Each(func(v *controlpb.StackView) render.Row { return listRow(v, env.Now()) }),
	}.Command(env, cmd)
}

func listTable() render.Table {
	return render.Table{
		{Field: "Name", Header: "NAME"},
		{Field: "Services", Header: "SERVICES"},
		{Field: "Replicas", Header: "REPLICAS"},
		{Field: "Revision", Header: "REVISION"},
		{Field: "Updated", Header: "UPDATED"},
	}
}

func listRow(v *controlpb.StackView, now time.Time) render.Row {
	s, revision := v.GetStack(), "" // a stack deployed with Docker's tools has no revision
	if s.GetRemoving() {
		revision = "removing"
	} else if present := stack.Present(s); present != nil {
		revision = strconv.FormatUint(present.GetNumber(), 10)
	}
	return render.Row{
		"Name":     s.GetId(),
		"Services": strconv.FormatUint(uint64(v.GetServices()), 10),
		"Replicas": fmt.Sprintf("%d/%d", v.GetRunning(), v.GetDesired()),
		"Revision": revision,
		"Updated":  human.Ago(s.GetUpdatedAt(), now),
	}
}
