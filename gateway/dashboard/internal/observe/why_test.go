package observe

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	whypb "github.com/muster/muster/proto/why/v1"
)

// fixedWhy is a connection that responds to every call with the same diagnosis.
type fixedWhy struct{ grpc.ClientConnInterface }

func (fixedWhy) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*whypb.WhyResponse).Chain = []*whypb.Step{
		{Stage: "image", Text: "app:1"},
		{Stage: "start", Text: "serve --password=hunter2"},
		{Stage: "start", Text: "no such user", Fault: true},
	}
	return nil
}

func TestWhyHidesTheCommandFromViewerLinks(t *testing.T) {
	for role, command := range map[session.Role]string{session.Viewer: "(hidden)", session.Operator: "serve --password=hunter2"} {
		data, err := loadWhy(t.Context(), &ui.Request{Conn: fixedWhy{}, Link: role}, new(ui.Subject))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, step := range data.(diagnosis).GetChain() {
			got = append(got, step.GetText())
		}
		if want := []string{"app:1", command, "no such user"}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", role, got, want)
		}
	}
}
