package state_test

import (
	"go/build"
	"slices"
	"testing"
)

// TestImportsArePure restricts imports to this list. Another package could bring a clock, randomness or I/O into the
// state machine and make replicas diverge. The state machine may use only the types from package time; the linter
// enforces that restriction.
func TestImportsArePure(t *testing.T) {
	pure := []string{
		"bufio", "bytes", "cmp", "encoding/binary", "encoding/hex", "errors", "fmt", "io", "iter", "maps", "net/netip", "slices", "strconv", "strings", "time",
		"github.com/containerd/errdefs",
		"github.com/google/btree",
		"github.com/muster/muster/internal/api/feature",
		"github.com/muster/muster/internal/image/imageupdate",
		"github.com/muster/muster/internal/task/inplace",
		"github.com/muster/muster/internal/task/listening",
		"github.com/muster/muster/internal/task/oneoff",
		"github.com/muster/muster/internal/task/order",
		"github.com/muster/muster/internal/task/version",
		"github.com/muster/muster/internal/kube/kubepod",
		"github.com/muster/muster/internal/volume/policy",
		"github.com/muster/muster/internal/volume/policy/snapshothook",
		"github.com/muster/muster/internal/protocopy",
		"github.com/muster/muster/internal/route/dashroute",
		"github.com/muster/muster/internal/route/routeopt",
		"github.com/muster/muster/internal/volume/hostdata",
		"github.com/muster/muster/internal/volume/choice",
		"github.com/muster/muster/internal/volume/group",
		"github.com/muster/muster/internal/volume/lease",
		"github.com/muster/muster/internal/volume/movekind",
		"github.com/muster/muster/proto/cluster/v1",
		"github.com/muster/muster/proto/constraint",
		"github.com/muster/muster/proto/dependency",
		"github.com/muster/muster/proto/events/v1",
		"github.com/muster/muster/proto/file",
		"github.com/muster/muster/proto/format",
		"github.com/muster/muster/proto/image",
		"github.com/muster/muster/proto/job",
		"github.com/muster/muster/proto/lifecycle",
		"github.com/muster/muster/proto/spec",
		"github.com/muster/muster/proto/network",
		"github.com/muster/muster/proto/oidc",
		"github.com/muster/muster/proto/pod",
		"github.com/muster/muster/proto/port",
		"github.com/muster/muster/proto/raft/v1",
		"github.com/muster/muster/proto/rollout",
		"github.com/muster/muster/proto/rootca",
		"github.com/muster/muster/proto/stack",
		"github.com/muster/muster/proto/volume",
		"google.golang.org/protobuf/encoding/protodelim",
		"google.golang.org/protobuf/proto",
		"google.golang.org/protobuf/types/known/durationpb",
		"google.golang.org/protobuf/types/known/timestamppb",
	}
	pkg, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, imp := range pkg.Imports {
		if !slices.Contains(pure, imp) {
			t.Errorf("package state may not import %s", imp)
		}
	}
}
