package plan

import (
	"sync"

	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// mesh is the part of the assignments that is the same for every node: the
// peers, the published ports, and the services that are found by name. It is
// immutable and shares the entries that did not change with the mesh before it,
// so that two meshes are compared by pointers.
type mesh struct {
	// serial counts the meshes of one leadership; the empty one has 0.
	serial uint64

	peers map[string]*dispatchpb.Peer

	// claims are the published ports by the service they come from, ports the
	// same by the port: the first of those that claim it has it.
	claims, ports sharded.Map[[]claim]

	// services are those in networks of their own, by id and once for each network.
	services sharded.Map[[]*dispatchpb.MeshService]

	// deltas remembers comparisons by the serial of the older mesh: most nodes
	// come from the same one.
	mu     sync.Mutex
	deltas map[uint64]*meshDelta
}

func emptyMesh() *mesh { return &mesh{peers: map[string]*dispatchpb.Peer{}} }

// withLists returns m with other lists for some keys; an empty list is none.
func withLists[E any](m sharded.Map[[]E], lists map[string][]E) sharded.Map[[]E] {
	var emptied []string
	for key, list := range lists {
		if len(list) == 0 {
			emptied = append(emptied, key)
		}
	}
	return m.With(lists, emptied...)
}

// next returns the mesh of the state v, given which nodes and services may
// have changed since m was made. It returns m when nothing did.
func (m *mesh) next(v View, nodes, services map[string]struct{}) *mesh {
	peers, peersChanged := m.nextPeers(v, nodes)
	claims, ports := m.nextClaims(v, services)
	named := m.nextServices(v, services)
	if !peersChanged && claims == m.claims && named == m.services {
		return m
	}
	return &mesh{serial: m.serial + 1, peers: peers, claims: claims, ports: ports, services: named}
}
