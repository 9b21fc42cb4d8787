package plan

import (
	"cmp"
	"hash/fnv"
	"iter"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/host/nodeaddr"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// maxSources is the maximum number of source nodes listed for one image.
const maxSources = 5

// maxCandidates is the number of nodes from which the sources are chosen.
const maxCandidates = 16

// sources indexes which connected nodes store which images. Only its cache is mutable.
type sources struct {
	// byName and byDigest index the holders. If nodes have different digests for a name, byName lists only the nodes
	// with the most common digest.
	byName, byDigest map[string]holders
	adminTags        adminTags
	// byRef caches the holders of each reference, because parsing a reference is slow.
	mu    sync.Mutex
	byRef map[string]holders
}

// holders are the nodes that store one digest, ordered by ID.
type holders struct {
	all []holder
	// loaded are the IDs of the nodes whose copy came from an archive.
	loaded []string
	// name is the full form of the reference that was looked up, without a digest. Only holdersOf sets it.
	name string
}

func indexHolders(lists map[string][]holder) map[string]holders {
	index := make(map[string]holders, len(lists))
	for key, list := range lists {
		digest := commonDigest(list)
		list = slices.DeleteFunc(list, func(h holder) bool { return h.digest != digest })
		found := holders{all: slices.CompactFunc(list, func(a, b holder) bool { return a.nodeID == b.nodeID })}
		for _, h := range found.all {
			if h.loaded {
				found.loaded = append(found.loaded, h.nodeID)
			}
		}
		index[key] = found
	}
	return index
}

// after returns a sample of the holders: those whose IDs follow nodeID, wrapping around. IDs are random, so each node
// gets a different sample.
func (h holders) after(nodeID string) (sample []holder) {
	start, _ := slices.BinarySearchFunc(h.all, nodeID, func(h holder, id string) int { return cmp.Compare(h.nodeID, id) })
	sample = make([]holder, 0, min(len(h.all), maxCandidates))
	for i := range cap(sample) {
		if other := h.all[(start+i)%len(h.all)]; other.nodeID != nodeID {
			sample = append(sample, other)
		}
	}
	return sample
}

// holder is a node that stores an image.
type holder struct {
	nodeID, addr, digest string
	loaded               bool
	distance             uint64 // from the node that needs the image; set by lookup
}

func newSources(nodes iter.Seq[*clusterpb.Node]) *sources {
	byName, byDigest, tags := make(map[string][]holder), make(map[string][]holder), make(adminTags)
	for n := range nodes {
		tags.add(n)
		if !lifecycle.Connected(n) || n.GetDescription().GetControlAddr() == "" {
			continue
		}
		for _, img := range n.GetImages() {
			h := holder{nodeID: n.GetId(), addr: n.GetDescription().GetControlAddr(), digest: img.GetDigest(), loaded: img.GetLoaded()}
			name := storedName(img)
			byName[name] = append(byName[name], h)
			byDigest[img.GetDigest()] = append(byDigest[img.GetDigest()], h)
		}
	}
	return &sources{byName: indexHolders(byName), byDigest: indexHolders(byDigest), adminTags: tags, byRef: make(map[string]holders)}
}

// of returns the image sources for a node's unprepared tasks, by task and in container order. Tasks
// without sources are omitted.
func (s *sources) of(nodeID string, tasks []*clusterpb.Task) map[string][]*dispatchpb.ImageSource {
	byRef := make(map[string]*dispatchpb.ImageSource)
	byTask := make(map[string][]*dispatchpb.ImageSource)
	for _, t := range tasks {
		id := t.GetId()
		if !isUnprepared(t) {
			continue
		}
		for name := range pod.Images(t.GetSpec()) {
			ref := pod.Pinned(t.GetImages(), name)
			src, known := byRef[ref]
			if !known {
				src = s.lookup(nodeID, ref)
				byRef[ref] = src
			}
			if src != nil && !slices.Contains(byTask[id], src) {
				byTask[id] = append(byTask[id], src)
			}
		}
	}
	return byTask
}

// ImageSource returns the other nodes from which a node can fetch an image, or nil.
func ImageSource(nodes iter.Seq[*clusterpb.Node], nodeID, ref string) *dispatchpb.ImageSource {
	return newSources(nodes).lookup(nodeID, ref)
}

func sameSources(a, b []*dispatchpb.ImageSource) bool {
	return slices.EqualFunc(a, b, func(a, b *dispatchpb.ImageSource) bool { return a == b || proto.Equal(a, b) })
}

// isUnprepared reports whether t still needs its image. A pod can get a new image later, along with a new DesiredIndex.
// It needs that image until it serves again.
func isUnprepared(t *clusterpb.Task) bool {
	mayPull := pod.IsKubernetes(t.GetSpec()) && (t.GetDesiredIndex() == t.GetVersion() || !lifecycle.Serving(t))
	return lifecycle.Wanted(t) && (t.GetStatus().GetState() < lifecycle.Ready || mayPull)
}

// lookup returns other nodes that store the image ref, or nil.
func (s *sources) lookup(nodeID, ref string) *dispatchpb.ImageSource {
	found := s.holdersOf(ref)
	others := found.after(nodeID)
	if len(others) == 0 {
		return nil
	}
	// Each node gets a different order, so that they do not all fetch from the same source.
	for i, h := range others {
		others[i].distance = distance(nodeID, h.nodeID)
	}
	// Sort twice, because tunneledLast parses addresses, and the second sort usually needs one comparison for each holder.
	slices.SortFunc(others, func(a, b holder) int { return cmp.Compare(a.distance, b.distance) })
	slices.SortStableFunc(others, func(a, b holder) int { return tunneledLast(a.addr, b.addr) })
	src := &dispatchpb.ImageSource{Image: ref, Digest: others[0].digest, Loaded: slices.ContainsFunc(found.loaded, func(id string) bool { return id != nodeID })}
	src.AdminTag = s.adminTags.of(found.name, src.GetDigest())
	for _, h := range others[:min(len(others), maxSources)] {
		src.Addrs = append(src.Addrs, h.addr)
	}
	return src
}

// tunneledLast orders control addresses so that workers with no inbound port come last: not every node reaches them.
func tunneledLast(a, b string) int {
	switch last := nodeaddr.IsTunneled(a); {
	case last == nodeaddr.IsTunneled(b):
		return 0
	case last:
		return 1
	}
	return -1
}

func (s *sources) holdersOf(ref string) holders {
	s.mu.Lock()
	defer s.mu.Unlock()
	found, known := s.byRef[ref]
	if !known {
		name, digest := nameAndDigest(ref)
		if found = s.byDigest[digest]; digest == "" {
			found = s.byName[name]
		}
		found.name = name
		s.byRef[ref] = found
	}
	return found
}

// storedName returns an image's name on its node. If a user with the deployer role tagged the image, the node reports
// it as REPOSITORY:TAG@DIGEST, and storedName strips the digest.
func storedName(img *clusterpb.NodeImage) string {
	return cmp.Or(image.TagOf(img), img.GetName())
}

// nameAndDigest returns a reference in full ("docker.io/library/nginx:latest"),
// and the digest it is pinned to, if any.
func nameAndDigest(ref string) (name, digest string) {
	r, err := image.Parse(ref)
	if err != nil {
		return ref, ""
	}
	return r.Name(), r.Digest.String()
}

// commonDigest returns the digest that most holders have. On a tie, it returns the lowest digest.
func commonDigest(holders []holder) (best string) {
	count := make(map[string]int)
	for _, h := range holders {
		count[h.digest]++
	}
	for d, n := range count {
		if n > count[best] || (n == count[best] && d < best) {
			best = d
		}
	}
	return best
}

func distance(a, b string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(a + "/" + b)) // never fails
	return h.Sum64()
}
