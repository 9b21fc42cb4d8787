package legacy

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/testing/protocmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// history is the output of testdata/generate.
type history struct {
	Commands  [][]byte
	Snapshots map[uint64][]byte
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func loadHistory(t *testing.T) (h history) {
	t.Helper()
	data := must(os.ReadFile(cmp.Or(os.Getenv("MUSTER_TEST_HISTORY"), "testdata/random.json.gz")))
	check(t, json.NewDecoder(must(gzip.NewReader(bytes.NewReader(data)))).Decode(&h))
	return h
}

// objects lists the content of a state.
func objects(s *state.State) []any {
	return []any{s.Cluster(), s.Secrets(), slices.Collect(s.Networks()), slices.Collect(s.Nodes()), slices.Collect(s.Services()), slices.Collect(s.Tasks())}
}

func migrated(r *replica) *state.State {
	return must(state.ReadSnapshot(bytes.NewReader(must(r.snapshot(baseIndex + 2)))))
}

// stateAt returns the old state machine's own snapshot at index, in migrated form.
func (h history) stateAt(index uint64) *state.State {
	return migrated(must(readSnapshot(bytes.NewReader(h.Snapshots[index]))))
}

func TestReplayMatchesTheOldStateMachine(t *testing.T) {
	h := loadHistory(t)
	fromStart, fromSnapshot := newReplica(), newReplica()
	for i, command := range h.Commands {
		index := uint64(i + 1)
		check(t, cmp.Or(fromStart.apply(index, command), fromSnapshot.apply(index, command)))
		if h.Snapshots[index] == nil {
			continue
		}
		want := must(readSnapshot(bytes.NewReader(h.Snapshots[index])))
		for _, r := range []*replica{fromStart, fromSnapshot} {
			if !bytes.Equal(must(want.snapshot(index)), must(r.snapshot(index))) {
				t.Fatalf("after entry %d (-want +got):\n%s", index, gocmp.Diff(objects(migrated(want)), objects(migrated(r)), protocmp.Transform()))
			}
		}
		fromSnapshot = want
	}
}

// populate sets every field of a message, except those in skip.
func populate(m protoreflect.Message, skip ...protoreflect.Name) {
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		v := m.NewField(f)
		switch {
		case slices.Contains(skip, f.Name()):
			continue
		case f.IsMap():
			v.Map().Set(protoreflect.ValueOfString("key").MapKey(), protoreflect.ValueOfString(string(f.Name())))
		case f.IsList():
			v.List().Append(sample(f, v.List().NewElement(), skip))
			v.List().Append(sample(f, v.List().NewElement(), skip))
		default:
			v = sample(f, v, skip)
		}
		m.Set(f, v)
	}
}

func sample(f protoreflect.FieldDescriptor, zero protoreflect.Value, skip []protoreflect.Name) protoreflect.Value {
	if f.Message() != nil {
		populate(zero.Message(), skip...)
		return zero
	}
	n := f.Number()
	for _, v := range []any{string(f.Name()) + "={{x}}", []byte{1}, true, int32(n), int64(n), uint32(n), uint64(n), 0.5, protoreflect.EnumNumber(3)} {
		if reflect.TypeOf(v) == reflect.TypeOf(zero.Interface()) {
			return protoreflect.ValueOf(v)
		}
	}
	panic(f.FullName())
}

// TestEveryOldFieldIsTranslated fails if a field of the old schema has no place in the current one.
func TestEveryOldFieldIsTranslated(t *testing.T) {
	names := []protoreflect.FullName{"cluster.v1.ClusterSecrets", "dispatch.v1.MeshPort", "dispatch.v1.Peer", "dispatch.v1.Settings", "raft.v1.SetUpdateStatus"}
	pairs := make(map[protoreflect.FullName]proto.Message)
	for _, name := range names {
		pairs[name] = newCurrent(newOld(name).Descriptor())
	}
	for method := range oldMethods() {
		if r, ok := routeOf(method); ok {
			pairs[r.old.Input().FullName()], pairs[r.old.Output().FullName()] = newCurrent(r.current.Input()), newCurrent(r.current.Output())
		}
	}
	for name, current := range pairs {
		skip := map[protoreflect.Name][]protoreflect.Name{ // fields that are handled outside translate
			"CreateServiceRequest": {"no_resolve_image", "force_update"}, "UpdateServiceRequest": {"no_resolve_image", "force_update", "platforms"},
			"GetJoinTokenRequest": {"rotate"}, "GetClusterResponse": {"ingress_subnets"}, "UpdateClusterResponse": {"ingress_subnets"},
		}[name.Name()]
		old, back := newOld(name), newOld(name)
		populate(old, skip...)
		downgrade(back, upgrade(current, old))
		if diff := gocmp.Diff(old, back, protocmp.Transform()); diff != "" {
			t.Errorf("%s (-old +round trip):\n%s", name, diff)
		}
	}
}

func TestRollbackAfterTheMigrationSkipsAFailedSpec(t *testing.T) {
	record := func(number, specVersion uint64, outcome rollout.Outcome) *clusterpb.SpecRecord {
		return &clusterpb.SpecRecord{Number: number, SpecVersion: specVersion, Outcome: outcome, Spec: new(clusterpb.ServiceSpec)}
	}
	svc := finishService(&clusterpb.Service{SpecVersion: 30, History: []*clusterpb.SpecRecord{
		record(1, 10, outcomeOf(clusterpb.UpdateStatus_STATE_UPDATING)), // scaled during its rollout
		record(2, 10, outcomeOf(clusterpb.UpdateStatus_STATE_COMPLETED)),
		record(3, 20, outcomeOf(clusterpb.UpdateStatus_STATE_PAUSED)),
	}})
	if got := rollout.Retreat(svc).GetNumber(); got != 2 || rollout.FellShort(svc, 10) || !svc.GetHistory()[2].GetRolled() {
		t.Errorf("rollback target = %d, history = %v", got, svc.GetHistory())
	}
}
