package state

import (
	"iter"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// RetireFile is like [DeleteFile], but tasks and the history of services do not prevent the removal. They keep the
// content through a record that is marked as removed. The same change deletes that record once it is unused.
func RetireFile(id string) *raftpb.Change {
	c := DeleteFile(id)
	c.GetDeleteFile().KeepNeeded = true
	return c
}

// FileRecord returns the secret or config with that ID, even if it is marked as removed. It returns nil if there is none.
func FileRecord(s *State, id string) *clusterpb.File {
	f, _ := objectsOf(s).files.get(id)
	return f
}

// FileFor returns the secret or config that a reference means for a service or task with the given revisions. A removed
// one takes precedence over a new one of the same name, which may have another purpose and another owner.
func FileFor(s *State, have []*clusterpb.ResolvedFile, ref *clusterpb.FileReference) (*clusterpb.File, bool) {
	return objectsOf(s).fileFor(have, ref)
}

func (o *objects) fileFor(have []*clusterpb.ResolvedFile, ref *clusterpb.FileReference) (*clusterpb.File, bool) {
	if f, _ := o.files.get(file.Resolved(have, ref).GetFileId()); f.GetRemoved() {
		return f, true
	}
	return o.FileByName(ref.GetKind(), ref.GetName())
}

// HasRemovedFiles reports whether any secret or config is marked as removed.
func HasRemovedFiles(s *State) bool { return objectsOf(s).files.has(fileRemoved, "") }

// UnusedRemovedFiles yields the removed secrets and configs whose records can be deleted, ordered by ID.
func UnusedRemovedFiles(s *State) iter.Seq[*clusterpb.File] {
	o := objectsOf(s)
	return func(yield func(*clusterpb.File) bool) {
		for f := range o.files.with(fileRemoved, "") {
			if !o.needsFile(f.GetId()) && !yield(f) {
				return
			}
		}
	}
}

// needsFile reports whether an unfinished task, a service or its history uses a secret or config.
func (o *objects) needsFile(id string) bool {
	return o.services.has(serviceByFile, id) || o.tasks.has(taskByFile, id)
}

// retireFile applies [RetireFile].
func (tx *tx) retireFile(f *clusterpb.File) error {
	if !f.GetRemoved() {
		if err := tx.checkFileUnreferenced(f); err != nil {
			return err
		}
	}
	switch {
	case !tx.needsFile(f.GetId()):
		tx.dropFile(f)
	case !f.GetRemoved():
		removed := shallow(f)
		removed.Removed, removed.Version = true, tx.index
		tx.pruneRevisions(removed)
	}
	return nil
}
