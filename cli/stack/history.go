package stack

import (
	"context"
	"slices"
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
	"github.com/muster/muster/internal/task/stackplan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// maxChanges is how many characters of a revision's changes a table shows.
const maxChanges = 60

func newHistoryCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history [OPTIONS] [STACK]",
		Short: "List the revisions of a stack, newest first",
		Args:  command.MaxArgs(1),
	}
	var noTrunc bool
	flags.On(cmd.Flags(), &noTrunc, "no-trunc", "", "do not truncate output")
	return noun.List[controlpb.StackServiceClient, *clusterpb.StackRevision]{
		Connect: command.Client(env, controlpb.NewStackServiceClient),
		Table:   historyTable,
		Find: func(ctx context.Context, stacks controlpb.StackServiceClient, args []string, _ filter.Values) ([]*clusterpb.StackRevision, error) {
			r, err := stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: args[0]})
			return r.GetStack().GetStack().GetRevisions(), err
		},
		Rows: func(list []*clusterpb.StackRevision) []render.Row { return historyRows(list, noTrunc, env.Now()) },
	}.Command(env, cmd)
}

func historyTable() render.Table {
	return render.Table{
		{Field: "Number", Header: "NUMBER", Cell: `{{.Number}}{{if eq (print .Current) "true"}} *{{end}}`},
		{Field: "Created", Header: "CREATED"},
		{Field: "Cause", Header: "CAUSE"},
		{Field: "Changes", Header: "CHANGES"},
		{Field: "RolledBack", Header: "ROLLED BACK"},
		{Field: "Inputs", Header: "INPUTS"},
		{Field: "Author", Header: "AUTHOR"},
		{Field: "CreatedAt", Header: "CREATED AT", Hidden: true},
		{Field: "Current", Header: "CURRENT", Hidden: true},
	}
}

// historyRows returns the rows, newest first. list is ordered oldest first.
func historyRows(list []*clusterpb.StackRevision, noTrunc bool, now time.Time) (rows []render.Row) {
	width := maxChanges
	if noTrunc {
		width = 0
	}
	for i, r := range slices.Backward(list) {
		rows = append(rows, render.Row{
			"Number":     strconv.FormatUint(r.GetNumber(), 10),
			"Current":    i == len(list)-1,
			"Created":    human.Ago(r.GetCreatedAt(), now),
			"CreatedAt":  r.GetCreatedAt().AsTime().Format(time.RFC3339),
			"Cause":      stackplan.Cause(r),
			"Changes":    human.Ellipsis(strings.Join(stackplan.Changes(r), " "), width),
			"RolledBack": strings.Join(stack.RolledBack(r), " "),
			"Author":     r.GetAuthor(),
			"Inputs":     stackplan.Inputs(r.GetInputs()),
		})
	}
	return rows
}
