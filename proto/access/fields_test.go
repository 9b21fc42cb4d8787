package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/goldentest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestNestedFieldsAreReviewedForPrivilege catches new spec fields. privilege.go is a deny list, so every
// deployer may set a new field. Before you accept a new field with -update, check whether the field gives
// access outside the container.
func TestNestedFieldsAreReviewedForPrivilege(t *testing.T) {
	var lines []string
	seen := make(map[protoreflect.FullName]bool)
	var walk func(protoreflect.MessageDescriptor)
	walk = func(m protoreflect.MessageDescriptor) {
		if m == nil || m.IsMapEntry() || m.ParentFile().Package() != "cluster.v1" || seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		var names []string
		for i := range m.Fields().Len() {
			names = append(names, string(m.Fields().Get(i).Name()))
			walk(m.Fields().Get(i).Message())
		}
		lines = append(lines, fmt.Sprintln(m.Name(), names))
	}
	for _, root := range []proto.Message{&clusterpb.ObjectSet{}, &clusterpb.NodeSpec{}} {
		walk(root.ProtoReflect().Descriptor())
	}
	slices.Sort(lines)
	goldentest.Compare(t, "fields.golden", strings.Join(lines, ""))
}
