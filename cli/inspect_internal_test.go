package cli

import (
	"context"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/noun"
)

func TestInspectPrefersNamesToPrefixes(t *testing.T) {
	kind := func(result string) noun.Kind {
		err := map[string]error{"none": errdefs.ErrNotFound, "several": errdefs.ErrInvalidArgument, "worker": errdefs.ErrFailedPrecondition}[result]
		return noun.Kind{Find: func(context.Context, string) (noun.Object, error) {
			return noun.Object{Shape: result, ByPrefix: result == "prefix"}, err
		}}
	}
	for results, want := range map[[3]string]any{
		{"prefix", "name", "prefix"}:  "name",
		{"several", "name", "none"}:   "name",
		{"none", "prefix", "none"}:    "prefix",
		{"worker", "worker", "name"}:  "name",
		{"prefix", "prefix", "none"}:  nil,
		{"several", "prefix", "none"}: nil,
	} {
		s := search{cluster: []noun.Kind{kind(results[0]), kind(results[1])}, images: kind(results[2])}
		if o, err := s.find(t.Context(), "db"); o.Shape != want || errdefs.IsInvalidArgument(err) != (want == nil) {
			t.Errorf("%v: found %v (%v), want %v", results, o.Shape, err, want)
		}
	}
}
