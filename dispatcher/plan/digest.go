package plan

import (
	"crypto/sha256"
	"crypto/subtle"
	"slices"

	"google.golang.org/protobuf/proto"
)

// meshDigest is the XOR of the hashes of a mesh's entries, so a change costs only the hashes of the changed entries.
type meshDigest [sha256.Size]byte

// digestAfter returns the digest of m, which was derived from old.
func (m *mesh) digestAfter(old *mesh) meshDigest {
	sum, d := old.digest, m.since(old)
	for _, p := range d.peers {
		sum.toggle(old.peers[p.GetId()], p)
	}
	for _, id := range d.gonePeers {
		sum.toggle(old.peers[id])
	}
	for _, key := range m.ports.Since(old.ports) {
		sum.toggle(owner(old.ports.Get(key)), owner(m.ports.Get(key)))
	}
	for _, id := range m.services.Since(old.services) {
		for _, s := range slices.Concat(old.services.Get(id), m.services.Get(id)) {
			sum.toggle(s)
		}
	}
	for _, name := range m.hosts.Since(old.hosts) {
		sum.toggle(old.hosts.Get(name), m.hosts.Get(name))
	}
	return sum
}

// toggle adds entries to the digest, or removes them if they are in it. It ignores nil entries.
func (d *meshDigest) toggle(entries ...proto.Message) {
	for _, e := range entries {
		if m := e.ProtoReflect(); m.IsValid() {
			// Ignore the error, because an entry that cannot be encoded never reaches a node.
			data, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte(m.Descriptor().Name()), e)
			hash := sha256.Sum256(data)
			subtle.XORBytes(d[:], d[:], hash[:])
		}
	}
}
