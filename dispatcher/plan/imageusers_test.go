package plan

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// TestImageUsers checks which services still need an image.
func TestImageUsers(t *testing.T) {
	const web = "docker.io/library/web:1"
	unpinned := service("u", digest2)
	unpinned.Images = nil
	b, a := service("b", digest1), service("a", digest2, digest1)
	v := services{View: newWorld(t).st, byID: map[string]*clusterpb.Service{"a": a, "b": b, "u": unpinned}}
	tests := map[string]struct {
		digest string
		names  []string
		want   []string
	}{
		"by digest, including history":      {digest1, nil, []string{"a", "b"}},
		"digest of the current spec":        {digest2, nil, []string{"a"}},
		"by unresolved name":                {"", []string{"docker.io/library/db:1", web}, []string{"u"}},
		"both":                              {digest2, []string{web}, []string{"a", "u"}},
		"pinned tag does not match by name": {"", []string{"docker.io/library/web:2"}, nil},
		"empty query":                       {"", nil, nil},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := ImageUsers(v, tt.digest, tt.names); !slices.Equal(got, tt.want) {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

// TestGivenElsewhere distinguishes a replicated copy from an image that a user loaded on the node.
func TestGivenElsewhere(t *testing.T) {
	const one = "docker.io/library/web:1=" + digest1
	tests := map[string]struct {
		changes []*raftpb.Change
		want    bool
	}{
		"nobody reported it":            {nil, false},
		"loaded here":                   {[]*raftpb.Change{reportImages("n1", one+" loaded")}, false},
		"a copy, not reported":          {[]*raftpb.Change{reportImages("n2", one+" loaded")}, true},
		"a copy":                        {[]*raftpb.Change{reportImages("n1", one+" copy"), reportImages("n2", one+" loaded")}, true},
		"loaded on both":                {[]*raftpb.Change{reportImages("n1", one+" loaded"), reportImages("n2", one+" loaded")}, false},
		"pulled on another node":        {[]*raftpb.Change{reportImages("n2", one+" pulled")}, false},
		"loaded on a node that is down": {[]*raftpb.Change{reportImages("n1", one+" copy"), reportImages("n2", one+" loaded"), nodeIs("n2", clusterpb.NodeStatus_STATE_DOWN)}, true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"), tt.changes)...)
			if got := GivenElsewhere(w.st, "n1", digest1); got != tt.want {
				t.Errorf("%v, want %v", got, tt.want)
			}
		})
	}
}
