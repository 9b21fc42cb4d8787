package system

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	systempb "github.com/muster/muster/proto/system/v1"
)

func TestFindHostPathsRejectsBadPaths(t *testing.T) {
	for name, paths := range map[string][]string{
		"relative": {"data"},
		"unclean":  {"/srv/../etc"},
		"too long": {"/" + strings.Repeat("a", maxPathLength)},
		"too many": slices.Repeat([]string{"/a"}, maxHostPaths+1),
	} {
		if _, err := (&Server{}).FindHostPaths(t.Context(), &systempb.FindHostPathsRequest{Paths: paths}); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNodeReportsOnlyTheRequestedPaths(t *testing.T) {
	got := sanitized([]*systempb.MissingPath{{Path: "/other"}, {Path: "/a/b", EmptyParent: "/a", Unmounted: "any text"}}, []string{"/a/b", "/c"})
	if len(got) != 1 || !proto.Equal(got[0], &systempb.MissingPath{Path: "/a/b", EmptyParent: "/a"}) {
		t.Errorf("got %v", got)
	}
}
