package stack

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestConcurrentLoadsAreLimited(t *testing.T) {
	if err := loads.Acquire(t.Context(), maxLoads); err != nil {
		t.Fatal(err)
	}
	defer loads.Release(maxLoads)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := translate(ctx, "s", "services: {web: {image: nginx}}", nil); !errdefs.IsUnavailable(err) {
		t.Errorf("got %v", err)
	}
}

func TestEditorShowsAnExportIfABindWasReplaced(t *testing.T) {
	const written = "services: {a: {image: a, volumes: ['/path/to/config:/config']}}"
	stored := source{&clusterpb.StackSource{Files: []*clusterpb.SourceFile{{Name: "compose.yaml", Content: []byte(written)}}}}
	for _, deployed := range []string{
		written,
		"{services: {a: {image: a, volumes: ['v:/config']}}, volumes: {v: {labels: {muster.project-path: /path/to/config}}}}",
		"{services: {a: {image: a, configs: [{source: c, target: /config}]}}, configs: {c: {content: x}}}",
		"services: {a: {image: a, deploy: {labels: {muster.omitted-binds: /config}}}}",
	} {
		live, err := translate(t.Context(), "s", deployed, nil)
		if err != nil {
			t.Fatal(err)
		}
		var e editor
		err = e.fill(t.Context(), &ui.Request{Name: "s", URL: &url.URL{}}, stored, live.Objects)
		if err != nil || e.Exported != (deployed != written) {
			t.Errorf("for %s, the editor shows %s (error: %v)", deployed, e.Text, err)
		}
	}
}
