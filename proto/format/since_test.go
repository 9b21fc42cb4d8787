package format

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

var update = flag.Bool("update", false, "rewrite the list of the newest format, unless it is released")

// schema is the set of fields and enum values that a format allows.
type schema map[string]bool

func schemaOf(format uint32) schema {
	s := schema{}
	for _, root := range []proto.Message{&raftpb.Command{}, &raftpb.SnapshotHeader{}, &raftpb.SnapshotItem{}} {
		s.add(root.ProtoReflect().Descriptor(), format)
	}
	return s
}

func (s schema) add(m protoreflect.MessageDescriptor, format uint32) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		line := fmt.Sprintf("%s = %d", f.FullName(), f.Number())
		if since(f) > format || s[line] {
			continue
		}
		s[line] = true
		if inner := elementType(f).Message(); inner != nil {
			s.add(inner, format)
		}
		if enum := elementType(f).Enum(); enum != nil {
			for j := range enum.Values().Len() {
				if v := enum.Values().Get(j); since(v) <= format {
					s[fmt.Sprintf("%s = %d", v.FullName(), v.Number())] = true
				}
			}
		}
	}
}

// TestFormatsDoNotChange fails for a field that is added without a since option. testdata/N.txt
// lists the additions of format N.
func TestFormatsDoNotChange(t *testing.T) {
	older := schema{}
	for n := First; n <= Newest; n++ {
		all := schemaOf(n)
		added := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(line string) bool { return older[line] })
		got, path := strings.Join(added, "\n")+"\n", fmt.Sprintf("testdata/%d.txt", n)
		if *update && n == Newest && !isReleased(t, n) {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(string(want), got); d != "" {
			t.Errorf("format %d changed. Mark new fields and values with (call.v1.since) or (call.v1.value_since), naming a format "+
				"that is not released yet, and run this test with -update (-want +got):\n%s", n, d)
		}
		older = all
	}
	if d := cmp.Diff(older, schemaOf(^uint32(0))); d != "" {
		t.Errorf("these name a format beyond Newest:\n%s", d)
	}
}

// isReleased reports whether RELEASES lists a release with the given format.
func isReleased(t *testing.T, n uint32) bool {
	t.Helper()
	list, err := os.ReadFile("../../RELEASES")
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(fmt.Sprintf(`(?m)^[0-9a-f]{40} %d `, n)).Match(list)
}

func TestCheckAndStrip(t *testing.T) {
	command := func(s *clusterpb.ClusterSpec) *raftpb.Command {
		s.TaskHistoryLimit = new(int32(3))
		put := &raftpb.Change_PutClusterSpec{PutClusterSpec: &raftpb.PutClusterSpec{Spec: s}}
		return &raftpb.Command{Changes: []*raftpb.Change{{}, {Kind: put}}}
	}
	first, second, plain := &clusterpb.Cluster{}, &clusterpb.Cluster{Format: Second}, command(&clusterpb.ClusterSpec{})
	if err := Check(first, plain); err != nil {
		t.Error(err)
	}
	for field, m := range map[string]*raftpb.Command{
		"autolock":      command(&clusterpb.ClusterSpec{Autolock: true}),
		"max_snapshots": command(&clusterpb.ClusterSpec{MaxSnapshots: new(uint64(0))}),
		"tls_sans":      command(&clusterpb.ClusterSpec{TlsSans: []string{"a"}}),
	} {
		if got := Strip(first, m); !proto.Equal(got, plain) {
			t.Errorf("without %s: %v", field, got)
		}
		if err := Check(first, m); !errdefs.IsFailedPrecondition(err) || !strings.HasPrefix(err.Error(), field+" needs state format 2") {
			t.Errorf("%s in format 1: %v", field, err)
		}
		if err := Check(second, m); err != nil || Strip(second, m) != m {
			t.Errorf("%s in format 2: %v", field, err)
		}
	}
}

// A leader that supports only format 2 could not parse the unit d in a schedule, and would not recognize a role
// that format 3 adds.
func TestNewValuesNeedTheirFormat(t *testing.T) {
	for m, allowed := range map[proto.Message]bool{
		&clusterpb.JobPolicy{Schedule: "@every 168h"}:            true,
		&clusterpb.JobPolicy{Schedule: "0 3 1 dec wed"}:          true,
		&clusterpb.JobPolicy{Schedule: "@every 7d"}:              false,
		&clusterpb.BackupSpec{Schedule: " @every 1d12h"}:         false,
		&clusterpb.Grant{Role: clusterpb.Role_ROLE_NETWORK_USER}: false,
	} {
		if err := Check(&clusterpb.Cluster{Format: Second}, m); (err == nil) != allowed {
			t.Errorf("%v: %v", m, err)
		}
	}
}
