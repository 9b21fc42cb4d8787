package view

import (
	"context"

	whypb "github.com/muster/muster/proto/why/v1"
)

// Why shows a diagnosis of its subject's problems. It probes nodes, so the page does not refresh.
var Why = Content{template: "why", load: loadWhy, leaderless: true}

type why struct {
	*whypb.WhyResponse
	Tone tone
}

func loadWhy(ctx context.Context, r *Request, s *Subject) (any, error) {
	answer, err := whypb.NewWhyServiceClient(r.Conn).Why(ctx, &whypb.WhyRequest{Kind: s.kind, Name: r.Name})
	if err != nil {
		return nil, err
	}
	switch answer.GetVerdict() {
	case whypb.Verdict_VERDICT_OK:
		return why{answer, good}, nil
	case whypb.Verdict_VERDICT_WAITING:
		return why{answer, busy}, nil
	default:
		return why{answer, bad}, nil
	}
}
