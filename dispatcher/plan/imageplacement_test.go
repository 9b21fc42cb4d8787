package plan

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// reportImages returns the change that reports a node's images. Each is written as NAME=DIGEST and its
// origin: loaded, copy (of a loaded image) or pulled.
func reportImages(id string, images ...string) *raftpb.Change {
	list := &raftpb.NodeImages{}
	for _, img := range images {
		ref, attrs, _ := strings.Cut(img, " ")
		name, digest, _ := strings.Cut(ref, "=")
		i := &clusterpb.NodeImage{Name: name, Digest: digest, Loaded: attrs != "pulled"}
		if attrs == "loaded" {
			i.TaggedAt = 7
		}
		list.Images = append(list.Images, i)
	}
	return state.ObserveNode(&raftpb.ObserveNode{Id: id, Images: list})
}

func setArchitecture(id, architecture string) *raftpb.Change {
	return state.ObserveNode(&raftpb.ObserveNode{Id: id, Description: &clusterpb.NodeDescription{
		Hostname: id, DataAddr: "192.0.2.1", ControlAddr: id + ":2377", Platform: &clusterpb.Platform{Os: "linux", Architecture: architecture},
	}})
}

func service(id, digest string, history ...string) *clusterpb.Service {
	spec := &clusterpb.ServiceSpec{Name: id, Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "web:1"}}}}
	svc := &clusterpb.Service{Id: id, Spec: spec, Images: []*clusterpb.ResolvedImage{{Image: "web:1", Pinned: "web:1@" + digest}}}
	for _, old := range history {
		svc.History = append(svc.History, &clusterpb.SpecRecord{
			Spec: spec, Images: []*clusterpb.ResolvedImage{{Image: "web:1", Pinned: "web:1@" + old}},
		})
	}
	return svc
}

// TestImagePlacement checks which images each node must fetch and keep.
func TestImagePlacement(t *testing.T) {
	const (
		tag  = "docker.io/library/web:1"
		one  = tag + "=" + digest1
		kept = "docker.io/library/web@" + digest1 + "=" + digest1
	)
	down, away := clusterpb.NodeStatus_STATE_DOWN, clusterpb.NodeStatus_STATE_DISCONNECTED
	tests := map[string]struct {
		changes []*raftpb.Change
		named   []string // digests that a service references
		want    string   // NODE+ to fetch, NODE= to keep
	}{
		"nothing":                               {},
		"loaded on one node":                    {[]*raftpb.Change{reportImages("n1", one+" loaded")}, nil, "n3+"},
		"loaded and copied":                     {[]*raftpb.Change{reportImages("n1", one+" loaded"), reportImages("n2", one+" copy")}, nil, "n2="},
		"its node is down":                      {[]*raftpb.Change{reportImages("n1", one+" loaded"), reportImages("n2", one+" copy"), nodeIs("n1", down)}, nil, "n2= n3+"},
		"its node restarts":                     {[]*raftpb.Change{reportImages("n1", one+" loaded"), reportImages("n2", one+" copy"), nodeIs("n1", away)}, nil, "n2="},
		"only holder is disconnected":           {[]*raftpb.Change{reportImages("n1", one+" loaded"), nodeIs("n1", away)}, nil, ""},
		"unreferenced copy":                     {[]*raftpb.Change{reportImages("n2", one+" copy")}, nil, ""},
		"referenced copy":                       {[]*raftpb.Change{reportImages("n2", one+" copy")}, []string{digest1}, "n1+ n2="},
		"untagged copy referenced by digest":    {[]*raftpb.Change{reportImages("n1", kept+" copy")}, []string{digest1}, "n1= n3+"},
		"loaded twice":                          {[]*raftpb.Change{reportImages("n1", one+" loaded"), reportImages("n2", one+" loaded")}, nil, "n1= n2="},
		"pulled and referenced":                 {[]*raftpb.Change{reportImages("n1", one+" pulled")}, []string{digest1}, "n1="},
		"pulled and unreferenced":               {[]*raftpb.Change{reportImages("n1", one+" pulled")}, nil, ""},
		"referenced by tag":                     {[]*raftpb.Change{reportImages("n1", one+" pulled")}, []string{""}, "n1="},
		"referenced by a deployer's tag":        {[]*raftpb.Change{reportImages("n1", tag+"@"+digest1+"="+digest1+" loaded")}, []string{""}, "n1= n3+"},
		"no other node with the same platform":  {[]*raftpb.Change{reportImages("n1", one+" loaded"), setArchitecture("n2", "arm64"), setArchitecture("n3", "arm64")}, nil, ""},
		"one other node with the same platform": {[]*raftpb.Change{reportImages("n1", one+" loaded"), setArchitecture("n2", "arm64")}, nil, "n3+"},
		"unwell node gets no copy":              {[]*raftpb.Change{reportImages("n1", one+" loaded"), nodeIs("n2", clusterpb.NodeStatus_STATE_UNWELL)}, nil, "n3+"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"), addNode("n3"), []*raftpb.Change{setArchitecture("n1", "amd64"), setArchitecture("n2", "amd64"), setArchitecture("n3", "amd64")}, tt.changes)...)
			n := &referencedImages{}
			for _, digest := range tt.named {
				if n.count = n.count.With(map[string]int{digest: 1}); digest == "" {
					n.count = n.count.With(map[string]int{tag: 1})
				}
			}
			u := (*imagePlacement)(nil).next(w.st, n)
			var got []string
			for _, id := range []string{"n1", "n2", "n3"} {
				for _, f := range u.of(id).GetFetch() {
					got = append(got, id+"+")
					if f.GetDigest() != digest1 || !strings.HasSuffix(f.GetImage(), "@"+digest1) || len(f.GetAddrs()) == 0 || !f.GetLoaded() {
						t.Errorf("%s has an unexpected fetch order %v", id, f)
					}
				}
				if len(u.of(id).GetKeep()) > 0 {
					got = append(got, id+"=")
				}
			}
			if g := strings.Join(got, " "); g != tt.want {
				t.Errorf("%q, want %q", g, tt.want)
			}
			if again := u.next(w.st, n); again != u {
				t.Error("the upkeep was recomputed for an unchanged state")
			}
		})
	}
}

// TestImageFetchesAreLimited checks that a node fetches a limited number of images at a time.
func TestImageFetchesAreLimited(t *testing.T) {
	var list []string
	for i := range 100 {
		list = append(list, fmt.Sprintf("docker.io/library/web:%d=sha256:%064d loaded", i, i))
	}
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"), []*raftpb.Change{setArchitecture("n1", "amd64"), setArchitecture("n2", "amd64"), reportImages("n1", list...)})...)
	if n := len((*imagePlacement)(nil).next(w.st, &referencedImages{}).of("n2").GetFetch()); n != maxFetches {
		t.Errorf("%d concurrent fetches, want %d", n, maxFetches)
	}
}

// services is a view that overrides only the services.
type services struct {
	View
	byID map[string]*clusterpb.Service
}

func (s services) Service(id string) (*clusterpb.Service, bool) {
	svc, ok := s.byID[id]
	return svc, ok
}

func (s services) Services() iter.Seq[*clusterpb.Service] { return maps.Values(s.byID) }

// TestReferencedImages tracks the images that services and their histories reference.
func TestReferencedImages(t *testing.T) {
	w := newWorld(t)
	v := services{View: w.st, byID: map[string]*clusterpb.Service{"a": service("a", digest2, digest1), "b": service("b", digest1)}}
	changed := func(ids ...string) map[string]struct{} {
		set := make(map[string]struct{})
		for _, id := range ids {
			set[id] = struct{}{}
		}
		return set
	}
	n := (&referencedImages{}).next(v, changed("a", "b"))
	if !n.has("", digest1) || !n.has("", digest2) {
		t.Errorf("named %v", n.count)
	}
	if n.next(v, changed("a", "b")) != n {
		t.Error("the image references were recomputed although nothing changed")
	}
	v.byID["a"] = service("a", digest2) // drop the history
	n = n.next(v, changed("a"))
	if !n.has("", digest1) || !n.has("", digest2) {
		t.Errorf("references = %v, want the images that b still uses", n.count)
	}
	delete(v.byID, "b")
	if n = n.next(v, changed("b")); n.has("", digest1) || n.byService.Len() != 1 {
		t.Errorf("named %v", n.count)
	}
}

// TestImageOrdersAreSent checks that image orders go only to nodes whose orders changed.
func TestImageOrdersAreSent(t *testing.T) {
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"))...)
	for _, id := range []string{"n1", "n2"} {
		if a := w.send(id); a.GetImageOrders() == nil {
			t.Errorf("%s: the full assignment set has no image orders: %v", id, a)
		}
	}
	w.apply(reportImages("n1", "docker.io/library/web:1="+digest1+" loaded"))
	if !w.step.All {
		t.Error("step.All = false, want true")
	}
	if a := w.send("n2"); len(a.GetImageOrders().GetFetch()) != 1 {
		t.Errorf("n2 was sent %v, want an order to fetch the image", a)
	}
	if a := w.send("n1"); a != nil {
		t.Errorf("n1 is sent %v", a)
	}
	w.apply(reportImages("n2", "docker.io/library/web:1="+digest1+" copy"))
	if a := w.send("n2"); a.GetImageOrders() == nil || len(a.GetImageOrders().GetFetch()) != 0 || len(a.GetImageOrders().GetKeep()) != 1 {
		t.Errorf("n2 was sent %v, want an order to keep the fetched image", a)
	}
}
