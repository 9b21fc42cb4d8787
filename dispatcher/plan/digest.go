package plan

import (
	"crypto/sha256"
	"crypto/subtle"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/protocopy"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// meshDigest is the XOR of the hashes of a mesh's parts, so a change costs only the hashes of the changed parts. A part
// is an entry, or one endpoint of a port or a service.
type meshDigest [sha256.Size]byte

// updateDigest sets the digest of m, which was derived from old.
func (m *mesh) updateDigest(old *mesh) {
	sum, d := old.digest, m.since(old)
	for _, p := range d.peers {
		sum.toggle("", old.peers[p.GetId()], p)
	}
	for _, id := range d.gonePeers {
		sum.toggle("", old.peers[id])
	}
	for _, name := range m.hosts.Since(old.hosts) {
		sum.toggle("", old.hosts.Get(name), m.hosts.Get(name))
	}
	for _, key := range m.ports.Since(old.ports) {
		before, now := owner(old.ports.Get(key)), owner(m.ports.Get(key))
		sum.toggle(key, barePort(before), barePort(now))
		replaceEndpoints(&sum, key, before.GetEndpoints(), now.GetEndpoints())
	}
	for _, id := range m.services.Since(old.services) {
		oldEntries, entries := old.services.Get(id), m.services.Get(id)
		for i := range max(len(oldEntries), len(entries)) {
			key, before, now := id+"/"+strconv.Itoa(i), entryAt(oldEntries, i), entryAt(entries, i)
			sum.toggle(key, bareService(before), bareService(now))
			replaceEndpoints(&sum, key, before.GetEndpoints(), now.GetEndpoints())
		}
	}
	m.digest = sum
}

// entryAt returns nil if the list is too short.
func entryAt[E proto.Message](list []E, i int) (entry E) {
	if i < len(list) {
		entry = list[i]
	}
	return entry
}

// barePort returns an entry, which may be nil, without its endpoints.
func barePort(p *dispatchpb.MeshPort) *dispatchpb.MeshPort {
	if p != nil {
		p = protocopy.Shallow(p)
		p.Endpoints = nil
	}
	return p
}

// bareService is like barePort.
func bareService(s *dispatchpb.MeshService) *dispatchpb.MeshService {
	if s != nil {
		s = protocopy.Shallow(s)
		s.Endpoints = nil
	}
	return s
}

// replaceEndpoints replaces an entry's endpoints in the digest. Of lists that are sorted by task ID, it hashes only the
// differences. Any other list is hashed in full.
func replaceEndpoints[E taskEndpoint](d *meshDigest, key string, before, now []E) {
	if !isSortedByTask(before) {
		toggleWithPositions(d, key, before)
		before = nil
	}
	if !isSortedByTask(now) {
		toggleWithPositions(d, key, now)
		now = nil
	}
	for len(before) > 0 || len(now) > 0 {
		a, b := entryAt(before, 0), entryAt(now, 0)
		isOldFirst := len(now) == 0 || len(before) > 0 && a.GetTaskId() <= b.GetTaskId()
		switch {
		case proto.Equal(a, b):
			before, now = before[1:], now[1:]
		case isOldFirst:
			d.toggle(key, a)
			before = before[1:]
		default:
			d.toggle(key, b)
			now = now[1:]
		}
	}
}

// isSortedByTask reports whether the task IDs are unique and ascending.
func isSortedByTask[E taskEndpoint](list []E) bool {
	for i := 1; i < len(list); i++ {
		if list[i-1].GetTaskId() >= list[i].GetTaskId() {
			return false
		}
	}
	return true
}

// toggleWithPositions toggles each endpoint together with its position, because patches depend on the order, and equal
// endpoints would cancel each other.
func toggleWithPositions[E taskEndpoint](d *meshDigest, key string, list []E) {
	for i, e := range list {
		d.toggle(key+"#"+strconv.Itoa(i), e)
	}
}

// toggle adds parts to the digest, or removes them if they are in it. The prefix distinguishes equal parts. It ignores
// nil parts.
func (d *meshDigest) toggle(prefix string, parts ...proto.Message) {
	for _, p := range parts {
		if m := p.ProtoReflect(); m.IsValid() {
			// Ignore the error, because an entry that cannot be encoded never reaches a node.
			data, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte(prefix+"\x00"+string(m.Descriptor().Name())), p)
			hash := sha256.Sum256(data)
			subtle.XORBytes(d[:], d[:], hash[:])
		}
	}
}
