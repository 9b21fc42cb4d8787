package plan

import (
	"crypto/sha256"
	"crypto/subtle"

	"google.golang.org/protobuf/proto"
)

// meshDigest is the XOR of the hashes of a mesh's entries, so a change costs only the hashes of the changed entries.
type meshDigest [sha256.Size]byte

// updateDigest sets the digest and the hashes of m, which was derived from old.
func (m *mesh) updateDigest(old *mesh) {
	sum, d := old.digest, m.since(old)
	for _, p := range d.peers {
		sum.toggle(old.peers[p.GetId()], p)
	}
	for _, id := range d.gonePeers {
		sum.toggle(old.peers[id])
	}
	for _, name := range m.hosts.Since(old.hosts) {
		sum.toggle(old.hosts.Get(name), m.hosts.Get(name))
	}
	hashes := make(map[string]meshDigest)
	for _, key := range m.ports.Since(old.ports) {
		hashes[key] = digestOf(owner(m.ports.Get(key)))
	}
	for _, id := range m.services.Since(old.services) {
		hashes[id] = digestOf(m.services.Get(id)...)
	}
	var gone []string
	for key, hash := range hashes {
		sum.xor(old.hashes.Get(key))
		sum.xor(hash)
		if hash == (meshDigest{}) {
			gone = append(gone, key)
		}
	}
	m.digest, m.hashes = sum, old.hashes.With(hashes, gone...)
}

func digestOf[M proto.Message](entries ...M) (d meshDigest) {
	for _, e := range entries {
		d.toggle(e)
	}
	return d
}

func (d *meshDigest) xor(other meshDigest) { subtle.XORBytes(d[:], d[:], other[:]) }

// toggle adds entries to the digest, or removes them if they are in it. It ignores nil entries.
func (d *meshDigest) toggle(entries ...proto.Message) {
	for _, e := range entries {
		if m := e.ProtoReflect(); m.IsValid() {
			// Ignore the error, because an entry that cannot be encoded never reaches a node.
			data, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte(m.Descriptor().Name()), e)
			d.xor(sha256.Sum256(data))
		}
	}
}
