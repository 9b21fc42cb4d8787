package plan

import (
	"cmp"
	"maps"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
)

const (
	// copies is the number of nodes that should store an image. A loaded image might not exist in any registry, and a
	// registry may drop a digest when its tag moves.
	copies = 2
	// maxFetches is the maximum number of images that a node is ordered to fetch at a time. The node gets further
	// orders once it has fetched those images.
	maxFetches = 20
)

// imagePlacement lists the images that each node should store. It is immutable.
type imagePlacement struct {
	byNode map[string]*dispatchpb.ImageOrders
}

// imageInventory is the cluster's inventory of one image digest.
type imageInventory struct {
	name     string            // the best name; tagged if possible
	size     int64             // in bytes, compressed
	loaded   bool              // it came from an archive
	loadedOn []string          // nodes on which a user loaded the image, even if they are down
	holders  []*clusterpb.Node // excludes nodes that are down
	named    bool              // referenced by a service or a revision
	orphaned bool              // see orphanedImages
}

// next returns the placement for the nodes in v. It returns u if nothing changed.
func (u *imagePlacement) next(v View, n *referencedImages) *imagePlacement {
	inventories := takeInventory(v, n)
	orders := make(map[string]*dispatchpb.ImageOrders)
	tags := make(adminTags)
	for node := range v.Nodes() {
		orders[node.GetId()] = imagesToKeep(node, inventories)
		tags.add(node)
	}
	for _, digest := range slices.Sorted(maps.Keys(inventories)) {
		spread(v, digest, inventories[digest], tags, orders)
	}
	spreadPulled(v, inventories, orders)
	same := u != nil && len(orders) == len(u.byNode)
	for id, o := range orders {
		if u != nil && sameOrders(u.byNode[id], o) {
			orders[id] = u.byNode[id]
			continue
		}
		same = false
	}
	if same {
		return u
	}
	return &imagePlacement{orders}
}

func sameOrders(a, b *dispatchpb.ImageOrders) bool {
	return a != nil && slices.Equal(a.GetKeep(), b.GetKeep()) && sameSources(a.GetFetch(), b.GetFetch()) &&
		samePrefetches(a.GetPrefetch(), b.GetPrefetch())
}

// of returns a node's orders: the images that the node must fetch and keep. The result is never nil.
func (u *imagePlacement) of(nodeID string) *dispatchpb.ImageOrders {
	if o := u.byNode[nodeID]; o != nil {
		return o
	}
	return &dispatchpb.ImageOrders{}
}

func takeInventory(v View, n *referencedImages) map[string]*imageInventory {
	inventories, orphaned := make(map[string]*imageInventory), orphanedImages(v)
	for node := range v.Nodes() {
		for _, img := range node.GetImages() {
			s := inventories[img.GetDigest()]
			if s == nil {
				s = &imageInventory{name: img.GetName(), orphaned: orphaned[img.GetDigest()]}
				inventories[img.GetDigest()] = s
			}
			s.take(node, img, n)
		}
	}
	return inventories
}

func (s *imageInventory) take(node *clusterpb.Node, img *clusterpb.NodeImage, n *referencedImages) {
	if img.GetName() != s.name && isBetterName(img.GetName(), s.name) {
		s.name = img.GetName()
	}
	s.named = s.named || n.has(storedName(img), img.GetDigest())
	s.loaded = s.loaded || img.GetLoaded()
	s.size = max(s.size, img.GetSizeBytes())
	if image.Given(img) {
		s.loadedOn = append(s.loadedOn, node.GetId())
	}
	if !lifecycle.Down(node) && (len(s.holders) == 0 || s.holders[len(s.holders)-1] != node) {
		s.holders = append(s.holders, node)
	}
}

// isBetterName reports whether image name a is preferred to b. Names without a digest come first, and ties are broken
// by sort order.
func isBetterName(a, b string) bool {
	_, inA := nameAndDigest(a)
	_, inB := nameAndDigest(b)
	return cmp.Or(cmp.Compare(inA, inB), cmp.Compare(a, b)) < 0
}

// imagesToKeep returns the images that a node must keep.
func imagesToKeep(node *clusterpb.Node, inventories map[string]*imageInventory) *dispatchpb.ImageOrders {
	o := &dispatchpb.ImageOrders{}
	for _, img := range node.GetImages() {
		s := inventories[img.GetDigest()]
		elsewhere := slices.ContainsFunc(s.loadedOn, func(id string) bool { return id != node.GetId() })
		if s.named && !s.isExpendableOn(node) || s.orphaned || elsewhere {
			o.Keep = append(o.Keep, img.GetDigest())
		}
	}
	slices.Sort(o.Keep)
	o.Keep = slices.Compact(o.Keep)
	return o
}

// spread orders nodes to fetch a loaded image until the image has enough copies. The choice of nodes is derived from
// the digest, so it is stable across states.
func spread(v View, digest string, s *imageInventory, tags adminTags, orders map[string]*dispatchpb.ImageOrders) {
	if !s.loaded || (!s.named && len(s.loadedOn) == 0) || len(s.holders) >= copies {
		return
	}
	addrs := s.addrs()
	ref, err := image.Parse(s.name)
	if err != nil || len(addrs) == 0 {
		return
	}
	var able []*clusterpb.Node
	for node := range v.Nodes() {
		if s.canReplicateTo(node) && len(orders[node.GetId()].GetFetch()) < maxFetches {
			able = append(able, node)
		}
	}
	slices.SortFunc(able, nearestTo(digest))
	ref.Digest = ""
	for _, node := range able[:min(len(able), copies-len(s.holders))] {
		o := orders[node.GetId()]
		o.Fetch = append(o.Fetch, &dispatchpb.ImageSource{
			Image: ref.String() + "@" + digest, Digest: digest, Addrs: addrs, Loaded: true, AdminTag: tags.of(ref.Name(), digest),
		})
	}
}

// nearestTo orders the nodes that could get a copy of a digest, best first.
func nearestTo(digest string) func(a, b *clusterpb.Node) int {
	return func(a, b *clusterpb.Node) int {
		return cmp.Or(tunneledLast(a.GetDescription().GetControlAddr(), b.GetDescription().GetControlAddr()),
			cmp.Compare(distance(digest, a.GetId()), distance(digest, b.GetId())), cmp.Compare(a.GetId(), b.GetId()))
	}
}

// addrs returns the addresses from which the image can be fetched.
func (s *imageInventory) addrs() (addrs []string) {
	for _, h := range s.holders {
		if addr := h.GetDescription().GetControlAddr(); lifecycle.Connected(h) && addr != "" {
			addrs = append(addrs, addr)
		}
	}
	slices.SortStableFunc(addrs, tunneledLast)
	return addrs
}

// canReplicateTo reports whether a node should get a copy: it is healthy, has no copy, and has the same
// platform as a node that stores the image.
func (s *imageInventory) canReplicateTo(node *clusterpb.Node) bool {
	if !lifecycle.Well(node) || slices.Contains(s.holders, node) {
		return false
	}
	return slices.ContainsFunc(s.holders, func(h *clusterpb.Node) bool { return platformOf(h) == platformOf(node) })
}
