package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

const (
	documentByStack = iota
	documentByResource
)

// KindDocument is the kind of documents. A document is a stored Kubernetes object.
const KindDocument Kind = "document"

// watermarkID is the ID of an internal document without content. If a stack has no record, this document's version is
// used as the stack's documents_version. Deleted namespaces therefore need no tombstones. The same version also applies
// to documents without a stack.
const watermarkID = "//"

func documentKind() *kind[*clusterpb.Document] {
	return &kind[*clusterpb.Document]{
		name: KindDocument,
		key:  (*clusterpb.Document).GetId,
		indexes: []func(*clusterpb.Document) []string{
			documentByStack:    func(d *clusterpb.Document) []string { return []string{d.GetStack()} },
			documentByResource: func(d *clusterpb.Document) []string { return []string{d.GetResource()} },
		},
		item: func(d *clusterpb.Document) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Document{Document: d}}
		},
		object: (*raftpb.SnapshotItem).GetDocument,
	}
}

// DocumentID returns the ID of a document in a stack.
func DocumentID(stackName string, d *clusterpb.Document) string {
	return stackName + "/" + d.GetResource() + "/" + d.GetName()
}

// Document returns the document with that ID. Its content may be confidential.
func Document(s *State, id string) (*clusterpb.Document, bool) {
	if id == watermarkID {
		return nil, false
	}
	return objectsOf(s).documents.get(id)
}

// Documents yields the documents of a stack. Their content may be confidential.
func Documents(s *State, stackName string) iter.Seq[*clusterpb.Document] {
	return objectsOf(s).documents.with(documentByStack, stackName)
}

// DocumentsOf yields the documents of a resource in all stacks. Their content may be confidential.
func DocumentsOf(s *State, resource string) iter.Seq[*clusterpb.Document] {
	return objectsOf(s).documents.with(documentByResource, resource)
}

// HasDocument reports whether a stack has the document RESOURCE/NAME.
func HasDocument(s *State, stackName, resourceAndName string) bool {
	_, ok := Document(s, stackName+"/"+resourceAndName)
	return ok
}

// CheckDocuments returns a conflict if a document of the stack may have been written or deleted after index.
func CheckDocuments(s *State, stackName string, index uint64) error {
	return objectsOf(s).checkDocuments(stackName, index)
}

func (o *objects) checkDocuments(stackName string, index uint64) error {
	record, _ := o.stacks.get(stackName)
	version := record.GetDocumentsVersion()
	if version == 0 {
		watermark, _ := o.documents.get(watermarkID)
		version = watermark.GetVersion()
	}
	if version > index {
		return reject(conflict, "the objects of namespace %q were changed at index %d, after index %d", stackName, version, index)
	}
	return nil
}

func (tx *tx) raiseWatermark() {
	tx.documents.put(&clusterpb.Document{Id: watermarkID, Version: tx.index})
}

// ChangesDocuments reports whether c, which may be nil, is a change that comes from the Kubernetes API.
func ChangesDocuments(c *raftpb.ChangeStack) bool { return c != nil && c.DocumentsIndex != nil }

// changeDocuments applies a change that comes from the Kubernetes API. The command returns its log index.
func (tx *tx) changeDocuments(c *raftpb.ChangeStack) error {
	if err := tx.checkDocuments(c.GetName(), c.GetDocumentsIndex()); err != nil {
		return err
	}
	for _, id := range c.GetDeletedDocuments() {
		if d, ok := tx.documents.get(id); ok && id != watermarkID && d.GetStack() == c.GetName() {
			remove(tx, &tx.documents, d)
		}
	}
	if slices.Contains(c.GetDeletedDocuments(), namespaceID(c.GetName())) {
		tx.trimDocuments(c.GetName(), 0, IsVolatile) // they may be newer than documents_index
	}
	for _, d := range c.GetDocuments() {
		if d.GetResource() == "" || d.GetName() == "" {
			return reject(invalid, "a document needs a resource and a name")
		}
		d = shallow(d)
		d.Id, d.Version, d.Stack = DocumentID(c.GetName(), d), tx.index, c.GetName()
		set(tx, &tx.documents, d)
	}
	if err := tx.setSuccessors(c.GetSuccessors()); err != nil {
		return err
	}
	if err := tx.setTaskMetadata(c); err != nil {
		return err
	}
	if c.GetName() == "" {
		tx.raiseWatermark()
		tx.changed = true
	} else if err := tx.changeStackObjects(c); err != nil {
		return err
	}
	tx.resultID = strconv.FormatUint(tx.index, 10)
	return nil
}

func (tx *tx) setTaskMetadata(c *raftpb.ChangeStack) error {
	for _, id := range slices.Sorted(maps.Keys(c.GetTaskMetadata())) {
		old, _ := tx.tasks.get(id)
		if svc, ok := tx.services.get(old.GetServiceId()); !ok || c.GetName() == "" || stack.Of(svc.GetSpec()) != c.GetName() {
			return reject(conflict, "namespace %q has no task %s", c.GetName(), id)
		}
		t := shallowTask(old)
		t.Metadata = shallow(c.GetTaskMetadata()[id])
		t.Metadata.Version = tx.index
		tx.setTask(t)
	}
	return nil
}

func (tx *tx) setSuccessors(successors map[string]*raftpb.CreateVolume) error {
	for _, name := range slices.Sorted(maps.Keys(successors)) {
		v, recorded := tx.Volume(name)
		if !recorded {
			var err error
			if v, err = tx.editVolume(name); err != nil {
				return reject(conflict, "volume %s was removed meanwhile", name)
			}
		}
		v = shallow(v)
		v.Successor = nil
		if next := successors[name]; next.GetSpec() != nil {
			v.Successor = &clusterpb.Volume{Spec: next.GetSpec(), Policy: next.GetPolicy()}
		}
		tx.putVolume(v)
	}
	return nil
}

// removeDocuments deletes all documents of a stack. It reports whether there were any.
func (tx *tx) removeDocuments(stackName string) bool {
	all := slices.Collect(tx.documents.with(documentByStack, stackName))
	for _, d := range all {
		remove(tx, &tx.documents, d)
	}
	return len(all) > 0
}

// sweepClaim removes a retired volume of a Kubernetes namespace. Unlike a Compose stack's volume, such a volume is
// removed even if a service still refers to it. The volume is paused until its last task has stopped, so that no new
// task gets the old data.
func (tx *tx) sweepClaim(name string) error {
	if v, _ := tx.Volume(name); v.GetRemoved() || !tx.isKnown(name) {
		return nil
	}
	// If the volume exists only on nodes, this also creates its record. The record keeps the volume's labels, which
	// determine its scope.
	if v, err := tx.editVolume(name); err == nil && volume.Unavailable(v) == "" {
		v.Policy = cmp.Or(v.GetPolicy(), new(clusterpb.VolumePolicy))
		v.Policy.Availability = volume.Pause
		tx.putVolume(v)
	}
	if tasks := tx.volumeTasks()[name]; len(tasks) > 0 {
		return reject(precondition, "volume %s stays until the tasks of %s have stopped", name, tasks[0].GetServiceName())
	}
	return tx.markRemoved(name)
}
