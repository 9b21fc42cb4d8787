package plan

import (
	"bytes"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func encodeParts(t testing.TB, r proto.Message) [][]byte {
	t.Helper()
	parts, err := r.(response).MarshalParts()
	if err != nil {
		t.Fatal(err)
	}
	return parts
}

// decode returns the assignments in the shared encoding of r, and checks that any other codec sends the same.
func decode(t testing.TB, r proto.Message) *dispatchpb.Assignments {
	t.Helper()
	got := new(dispatchpb.SessionResponse)
	if err := proto.Unmarshal(bytes.Join(encodeParts(t, r), nil), got); err != nil || !proto.Equal(got, r) {
		t.Fatalf("decoded %v, %v; want %v", got, err, r)
	}
	return got.GetAssignments()
}

// transmit checks that a node decodes the shared encoding as the original message, and returns that message.
func transmit(t testing.TB, next, old *Set, a *dispatchpb.Assignments) *dispatchpb.Assignments {
	t.Helper()
	if got := decode(t, next.Response(old, a)); !proto.Equal(got, a) {
		t.Fatalf("decoded %v, want %v", got, a)
	}
	return a
}

func TestNodesShareTheEncodedMeshAndSettings(t *testing.T) {
	checkSharing(t, (*Set).Response)
	checkSharing(t, (*Set).PatchResponse)
}

func checkSharing(t *testing.T, respond func(next, old *Set, a *dispatchpb.Assignments) proto.Message) {
	t.Helper()
	w := stepWorld(t)
	olds := []*Set{w.plan.Set("n1"), w.plan.Set("n2")}
	for i := range uint32(100) {
		w.apply(addService(fmt.Sprint("s", i), 1000+i), addNetwork(fmt.Sprint("x", i), fmt.Sprintf("10.200.%d.0/24", i)))
	}
	seen := make(map[*byte]bool)
	encoded := make([]int, len(olds))
	for i, old := range olds {
		next := w.plan.Refresh(old)
		a, _ := next.Since(old)
		for _, part := range encodeParts(t, respond(next, old, a)) {
			if !seen[&part[0]] {
				encoded[i] += len(part)
			}
			seen[&part[0]] = true
		}
	}
	if encoded[0] < 1000 || encoded[1] > 100 {
		t.Errorf("encoded %v bytes for the two nodes; want only a header for the second", encoded)
	}
}

func TestStepReportsTheSizeOfItsDelta(t *testing.T) {
	w := stepWorld(t)
	w.send("n1")
	w.apply(addService("db", 81))
	if want := proto.Size(&dispatchpb.Assignments{Ports: w.send("n1").GetPorts()}); want == 0 || w.step.MeshBytes(false) != want {
		t.Errorf("got %d bytes, want %d", w.step.MeshBytes(false), want)
	}
}
