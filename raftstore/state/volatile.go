package state

import (
	"cmp"
	"slices"
	"strconv"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// IsVolatile reports whether a document is a Lease or an Event. No other object depends on such a document.
func IsVolatile(d *clusterpb.Document) bool {
	return d.GetResource() == "leases" || d.GetResource() == "events"
}

func namespaceID(name string) string { return name + "/namespaces/" + name }

// writeVolatile replaces one version of a document. The command returns its log index.
func (tx *tx) writeVolatile(w *raftpb.WriteVolatile) error {
	if !IsVolatile(w.GetDocument()) {
		return reject(invalid, "the document is not a Lease or an Event")
	}
	d := shallow(w.GetDocument())
	d.Id = DocumentID(d.GetStack(), d)
	old, exists := tx.documents.get(d.GetId())
	_, hasNamespace := tx.documents.get(namespaceID(d.GetStack()))
	switch {
	case old.GetVersion() != d.GetVersion():
		return reject(conflict, "document %s is at version %d, not %d", d.GetId(), old.GetVersion(), d.GetVersion())
	case w.GetNeedsNamespace() && !hasNamespace:
		return reject(conflict, "namespace %q was deleted", d.GetStack())
	case len(d.GetContent()) > 0:
		d.Version = tx.index
		set(tx, &tx.documents, d)
	case exists:
		remove(tx, &tx.documents, old)
	}
	if !exists && w.GetKeep() > 0 {
		tx.trimDocuments(d.GetStack(), int(w.GetKeep()), func(other *clusterpb.Document) bool { return other.GetResource() == d.GetResource() })
	}
	tx.resultID = strconv.FormatUint(tx.index, 10)
	return nil
}

// trimDocuments deletes the selected documents of a stack, except for the most recently written ones.
func (tx *tx) trimDocuments(stackName string, keep int, selected func(*clusterpb.Document) bool) {
	all := slices.Collect(tx.documents.with(documentByStack, stackName))
	all = slices.DeleteFunc(all, func(d *clusterpb.Document) bool { return !selected(d) })
	slices.SortStableFunc(all, func(a, b *clusterpb.Document) int { return cmp.Compare(b.GetVersion(), a.GetVersion()) })
	for _, d := range all[min(keep, len(all)):] {
		remove(tx, &tx.documents, d)
	}
}
