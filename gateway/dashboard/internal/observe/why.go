package observe

import (
	"context"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Why shows a diagnosis of its subject's problems. It probes nodes, so the page does not refresh.
var Why = ui.Content{Template: Templates.Named("why"), Load: loadWhy, Leaderless: true}

type diagnosis struct {
	*whypb.WhyResponse
	Tone ui.Tone
}

func loadWhy(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	response, err := whypb.NewWhyServiceClient(r.Conn).Why(ctx, &whypb.WhyRequest{Kind: s.Kind, Name: r.Name})
	if err != nil {
		return nil, err
	}
	for _, step := range response.GetChain() {
		// The text of a successful start is the container's command line, which often contains passwords.
		if r.Link == session.Viewer && step.GetStage() == "start" && !step.GetFault() {
			step.Text = ui.Hidden
		}
	}
	switch response.GetVerdict() {
	case whypb.Verdict_VERDICT_OK:
		return diagnosis{response, ui.Good}, nil
	case whypb.Verdict_VERDICT_WAITING:
		return diagnosis{response, ui.Busy}, nil
	default:
		return diagnosis{response, ui.Bad}, nil
	}
}
