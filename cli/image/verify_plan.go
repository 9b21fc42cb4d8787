package image

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
)

// maxPeers limits the nodes that are tried for a damaged blob.
const maxPeers = 100

// verifyQuery selects the copies to verify. An empty image or nodeID selects all.
type verifyQuery struct {
	image, nodeID string
	auth          string
}

// plan returns a job for each node that may have the image, ordered by hostname. Nodes do not report all of their
// images, so it omits a node only if that node is down and has not reported the image.
func (q verifyQuery) plan(nodes []*clusterpb.Node) (jobs []*verifyJob) {
	names := q.names(nodes)
	if len(nodes) == 0 {
		return []*verifyJob{{request: &controlpb.VerifyImagesRequest{Images: names, RegistryAuth: q.auth}}}
	}
	holders := slices.DeleteFunc(slices.Clone(nodes), func(n *clusterpb.Node) bool {
		return !slices.ContainsFunc(n.GetImages(), func(i *clusterpb.NodeImage) bool { return q.image == "" || slices.Contains(names, i.GetDigest()) })
	})
	for _, n := range nodes {
		expected := n.GetId() == q.nodeID || q.nodeID == "" && slices.Contains(holders, n)
		if !expected && (q.nodeID != "" || lifecycle.Down(n)) {
			continue
		}
		request := &controlpb.VerifyImagesRequest{Images: names, Peers: peersOf(n, holders)}
		if expected { // other nodes have no need for the user's login
			request.RegistryAuth = q.auth
		}
		jobs = append(jobs, &verifyJob{node: n, request: request})
	}
	slices.SortFunc(jobs, func(a, b *verifyJob) int {
		return strings.Compare(a.node.GetDescription().GetHostname(), b.node.GetDescription().GetHostname())
	})
	return jobs
}

// names returns the image's name, and the digests that it has on any node. A node that fetched the image for a task
// may store it only by digest.
func (q verifyQuery) names(nodes []*clusterpb.Node) []string {
	if q.image == "" {
		return nil
	}
	names := []string{q.image}
	ref, _ := image.Parse(q.image) // an ID is not a reference
	id := idPrefix(q.image)
	for _, n := range nodes {
		for _, i := range n.GetImages() {
			tag, _, _ := strings.Cut(i.GetName(), "@")
			matches := i.GetDigest() == ref.Digest.String() || !ref.IsPinned() && tag == ref.Name() || id != "" && strings.HasPrefix(i.GetDigest(), id)
			if matches && !slices.Contains(names, i.GetDigest()) {
				names = append(names, i.GetDigest())
			}
		}
	}
	return names
}

// idPrefix returns name as the start of a digest, or "" if name cannot be an image ID.
func idPrefix(name string) string {
	hex := strings.TrimPrefix(name, "sha256:")
	if hex == "" || strings.Trim(hex, "0123456789abcdef") != "" {
		return ""
	}
	return "sha256:" + hex
}

func peersOf(n *clusterpb.Node, holders []*clusterpb.Node) (addrs []string) {
	for _, peer := range holders {
		if peer != n && !lifecycle.Down(peer) && len(addrs) < maxPeers {
			addrs = append(addrs, peer.GetDescription().GetControlAddr())
		}
	}
	return addrs
}
