package plan

import (
	"sync"

	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// mesh is the part of the assignments that all nodes share: the peers, the published ports, the HTTP hosts and
// the services that are discoverable by name. It is immutable and shares unchanged entries with the
// previous mesh, so two meshes can be compared by pointer.
type mesh struct {
	// serial numbers the meshes of one leadership term. The empty mesh has 0.
	serial uint64
	// digest identifies the content across terms.
	digest meshDigest

	peers map[string]*dispatchpb.Peer

	// claims indexes the published ports by service, and ports indexes them by port. The first claim
	// on a port wins.
	claims, ports sharded.Map[[]claim]

	// services holds the services in user-defined networks, by ID, with one entry per network. Under a
	// node's ID, it holds the endpoints of the node's standalone containers. A balancer has one entry.
	services sharded.Map[[]*dispatchpb.MeshService]

	// hosts holds the HTTP hosts that have a route, by name.
	hosts sharded.Map[*dispatchpb.MeshHost]

	// deltas caches the difference from each older mesh, keyed by that mesh's serial. Most nodes have the same
	// older mesh, so they share an entry.
	mu     sync.Mutex
	deltas map[uint64]*meshDelta
}

func emptyMesh() *mesh { return &mesh{peers: map[string]*dispatchpb.Peer{}} }

// withLists returns m with the lists of some keys replaced. An empty list deletes its key.
func withLists[E any](m sharded.Map[[]E], lists map[string][]E) sharded.Map[[]E] {
	var emptied []string
	for key, list := range lists {
		if len(list) == 0 {
			emptied = append(emptied, key)
		}
	}
	return m.With(lists, emptied...)
}

// next returns the mesh for state v, recomputed for the parts that may have changed since m was built. It returns m if
// nothing changed.
func (m *mesh) next(v View, b blocks, d dirtySet) *mesh {
	stale := newStaleRule(v)
	peers, peersChanged := m.nextPeers(v, stale, b, d.peers)
	claims, ports := m.nextClaims(v, d)
	named := m.nextServices(v, stale, d)
	if !peersChanged && claims == m.claims && named == m.services {
		return m
	}
	return &mesh{serial: m.serial + 1, peers: peers, claims: claims, ports: ports, services: named, hosts: m.hosts}
}
