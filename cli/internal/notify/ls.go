package notify

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newListCommand(env *command.Env) *cobra.Command {
	return noun.List[receiverClient, *controlpb.ReceiverView]{
		Connect: connect(env),
		Table: func() render.Table {
			return render.Table{
				{Field: "Name", Header: "NAME"},
				{Field: "Format", Header: "FORMAT"},
				{Field: "Heartbeat", Header: "HEARTBEAT"},
				{Field: "Status", Header: "STATUS"},
				{Field: "Queued", Header: "QUEUED"},
				{Field: "LastDelivery", Header: "LAST DELIVERY"},
				{Field: "Error", Header: "ERROR"},
				{Field: "ErrorsOnly", Header: "ERRORS ONLY", Hidden: true},
				{Field: "Deploys", Header: "DEPLOYS", Hidden: true},
				{Field: "ID", Header: "ID", Hidden: true}, // the name, printed by --quiet
			}
		},
		Find: func(ctx context.Context, c receiverClient, _ []string, _ filter.Values) ([]*controlpb.ReceiverView, error) {
			found, err := c.ListReceivers(ctx, &controlpb.ListReceiversRequest{})
			return found.GetReceivers(), err
		},
		Rows: noun.Each(func(r *controlpb.ReceiverView) render.Row {
			heartbeat := "off"
			if interval := r.GetSpec().GetHeartbeat(); interval != nil {
				heartbeat = interval.AsDuration().String()
			}
			return render.Row{
				"ID": r.GetSpec().GetName(), "Name": r.GetSpec().GetName(), "Heartbeat": heartbeat, "ErrorsOnly": strconv.FormatBool(r.GetSpec().GetErrorsOnly()),
				"Format":  strings.ToLower(strings.TrimPrefix(r.GetFormat().String(), "FORMAT_")),
				"Deploys": strconv.FormatBool(r.GetSpec().GetDeploys()),
				"Status":  status(r.GetStatus()), "Queued": strconv.Itoa(int(r.GetQueued())),
				"LastDelivery": human.Ago(r.GetStatus().GetLastSuccessAt(), env.Now()), "Error": r.GetStatus().GetErr(),
			}
		}),
	}.Command(env, &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List receivers and the state of their deliveries",
		Args:    command.NoArgs,
	})
}

func status(s *clusterpb.ReceiverStatus) string {
	switch {
	case s.GetFailures() > 0:
		return "failing"
	case s.GetLastSuccessAt() == nil:
		return "untested"
	}
	return "ok"
}
