package meshpatch

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// word draws from few values, so that lists overlap and contain duplicates.
func word(t *rapid.T) string { return rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "word") }

func listOf[E any](t *rapid.T, element func(*rapid.T) E) []E {
	return rapid.SliceOfN(rapid.Custom(element), 0, 6).Draw(t, "list")
}

func meshEndpoint(t *rapid.T) *dispatchpb.MeshEndpoint {
	return &dispatchpb.MeshEndpoint{TaskId: word(t), NodeId: word(t)}
}

func serviceEndpoint(t *rapid.T) *dispatchpb.ServiceEndpoint {
	return &dispatchpb.ServiceEndpoint{TaskId: word(t), NodeId: word(t)}
}

func roundTrip[M proto.Message](diffEntry func(base, m M) M, expandEntry func(base, m M) error, draw func(*rapid.T) M) func(*testing.T) {
	return rapid.MakeCheck(func(t *rapid.T) {
		var none M
		for _, base := range []M{none, draw(t)} {
			entry := draw(t)
			wantBase, want := proto.CloneOf(base), proto.CloneOf(entry)
			for _, sent := range []M{diffEntry(base, entry), entry} {
				got := proto.CloneOf(sent)
				if err := expandEntry(base, got); err != nil || !proto.Equal(got, want) {
					t.Fatalf("expanded %v to %v, %v; want %v", sent, got, err, want)
				}
			}
			if !proto.Equal(base, wantBase) || !proto.Equal(entry, want) {
				t.Fatal("an argument was modified")
			}
		}
	})
}

func TestExpandedPatchEqualsTheEntry(t *testing.T) {
	t.Run("peer", roundTrip(DiffPeer, ExpandPeer, func(t *rapid.T) *dispatchpb.Peer {
		return &dispatchpb.Peer{Hostname: word(t), Attachments: listOf(t, func(t *rapid.T) *clusterpb.Attachment {
			return &clusterpb.Attachment{NetworkId: word(t), Addresses: listOf(t, word)}
		})}
	}))
	t.Run("port", roundTrip(DiffPort, ExpandPort, func(t *rapid.T) *dispatchpb.MeshPort {
		return &dispatchpb.MeshPort{ServiceId: word(t), Endpoints: listOf(t, meshEndpoint)}
	}))
	t.Run("service", roundTrip(DiffService, ExpandService, func(t *rapid.T) *dispatchpb.MeshService {
		return &dispatchpb.MeshService{
			Name: word(t), Endpoints: listOf(t, serviceEndpoint), Unready: listOf(t, serviceEndpoint),
			Callers: listOf(t, func(t *rapid.T) *dispatchpb.MeshCaller {
				return &dispatchpb.MeshCaller{Port: rapid.Uint32Max(1).Draw(t, "port"), Prefixes: listOf(t, word)}
			}),
		}
	}))
	t.Run("host", roundTrip(DiffHost, ExpandHost, func(t *rapid.T) *dispatchpb.MeshHost {
		return &dispatchpb.MeshHost{Certificate: []byte(word(t)), Routes: listOf(t, func(t *rapid.T) *dispatchpb.MeshRoute {
			return &dispatchpb.MeshRoute{Route: &clusterpb.Route{Host: word(t)}, Name: word(t), Endpoints: listOf(t, meshEndpoint)}
		})}
	}))
}

func TestRulesForTheSamePortArePatchedSeparately(t *testing.T) {
	base := &dispatchpb.MeshService{Callers: []*dispatchpb.MeshCaller{{}, {}, {}}}
	for i := range 300 {
		c := base.GetCallers()[i%3]
		c.Prefixes = append(c.Prefixes, fmt.Sprintf("10.0.%d.%d/32", i%3, i/3))
	}
	s := proto.CloneOf(base)
	s.Callers[1].Prefixes[0] = "10.0.9.9/32"
	if patch := DiffService(base, s); proto.Size(patch) > 64 {
		t.Errorf("one changed prefix takes %d bytes: %v", proto.Size(patch), patch)
	}
}

func TestMismatchedPatchIsRejected(t *testing.T) {
	base := &dispatchpb.Peer{Attachments: []*clusterpb.Attachment{{Addresses: []string{"a"}}}}
	for name, patch := range map[string]*dispatchpb.ListPatch{
		"other base":              {BaseLength: 2},
		"range past the base":     {BaseLength: 1, Kept: []*dispatchpb.KeptRange{{End: 2}}},
		"reversed range":          {BaseLength: 1, Kept: []*dispatchpb.KeptRange{{Start: 1}}},
		"position past the list":  {BaseLength: 1, Kept: []*dispatchpb.KeptRange{{End: 1, Position: 2}}},
		"decreasing positions":    {BaseLength: 1, Kept: []*dispatchpb.KeptRange{{End: 1, Position: 1}, {End: 1}}},
		"missing element":         {BaseLength: 1, Nested: []*dispatchpb.NestedPatch{{Index: 1}}},
		"missing element of base": {BaseLength: 1, Nested: []*dispatchpb.NestedPatch{{BaseIndex: 1}}},
		"other inner base":        {BaseLength: 1, Nested: []*dispatchpb.NestedPatch{{Patch: &dispatchpb.ListPatch{BaseLength: 2}}}},
	} {
		err := ExpandPeer(base, &dispatchpb.Peer{Attachments: []*clusterpb.Attachment{{}}, AttachmentsPatch: patch})
		if !errors.Is(err, errMismatch) {
			t.Errorf("%s: got %v, want a mismatch", name, err)
		}
	}
}
