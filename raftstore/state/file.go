package state

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

const (
	fileByName = iota // omits removed secrets and configs
	fileRemoved
)

// KindFile is the kind of secrets and configs. KindFileContent is the kind of their content.
const (
	KindFile        Kind = "file"
	KindFileContent Kind = "file_content"
)

func fileKind() *kind[*clusterpb.File] {
	return &kind[*clusterpb.File]{
		name: KindFile,
		key:  (*clusterpb.File).GetId,
		indexes: []func(*clusterpb.File) []string{
			fileByName: func(f *clusterpb.File) []string {
				if f.GetRemoved() {
					return nil
				}
				return []string{file.Name(f.GetSpec())}
			},
			fileRemoved: func(f *clusterpb.File) []string {
				if !f.GetRemoved() {
					return nil
				}
				return []string{""}
			},
		},
		item: func(f *clusterpb.File) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_File{File: f}}
		},
		object:    (*raftpb.SnapshotItem).GetFile,
		returnsID: true,
	}
}

func fileContentKind() *kind[*clusterpb.FileContent] {
	return &kind[*clusterpb.FileContent]{
		name: KindFileContent,
		key:  (*clusterpb.FileContent).GetId,
		item: func(c *clusterpb.FileContent) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_FileContent{FileContent: c}}
		},
		object: (*raftpb.SnapshotItem).GetFileContent,
	}
}

// contentID returns the key of a revision's content.
func contentID(fileID string, revision uint64) string { return fmt.Sprintf("%s.%d", fileID, revision) }

// File returns the secret or config with that id. Like the other queries, it omits one that is marked as removed.
func (o *objects) File(id string) (*clusterpb.File, bool) {
	if f, ok := o.files.get(id); ok && !f.GetRemoved() {
		return f, true
	}
	return nil, false
}

// FileByName returns the secret or config with that name.
func (o *objects) FileByName(kind clusterpb.FileKind, name string) (*clusterpb.File, bool) {
	for f := range o.files.with(fileByName, file.Name(&clusterpb.FileSpec{Kind: kind, Name: name})) {
		return f, true
	}
	return nil, false
}

// Files yields every secret or every config, ordered by id.
func (o *objects) Files(kind clusterpb.FileKind) iter.Seq[*clusterpb.File] {
	return func(yield func(*clusterpb.File) bool) {
		for f := range o.files.all() {
			if f.GetSpec().GetKind() == kind && !f.GetRemoved() && !yield(f) {
				return
			}
		}
	}
}

// FileContent returns the content of a revision of a secret or config. The content may be
// confidential.
func (o *objects) FileContent(fileID string, revision uint64) ([]byte, bool) {
	c, ok := o.contents.get(contentID(fileID, revision))
	return c.GetContent(), ok
}

// fileIndex returns the IDs of the secrets and configs that a service references, currently or in
// its history.
func fileIndex(s *clusterpb.Service) []string {
	ids := fileIDs(s.GetFiles())
	for _, r := range s.GetHistory() {
		ids = append(ids, fileIDs(r.GetFiles())...)
	}
	return ids
}

// taskFileIndex returns the IDs of the secrets and configs that an unfinished task uses.
func taskFileIndex(t *clusterpb.Task) []string {
	if lifecycle.Ended(t.GetStatus().GetState()) {
		return nil
	}
	return fileIDs(t.GetFiles())
}

func fileIDs(list []*clusterpb.ResolvedFile) (ids []string) {
	for _, r := range list {
		ids = append(ids, r.GetFileId())
	}
	return ids
}

// ServicesWith yields the services whose specs name the secret or config, ordered
// by id.
func (o *objects) ServicesWith(fileID string) iter.Seq[*clusterpb.Service] {
	return func(yield func(*clusterpb.Service) bool) {
		for svc := range o.services.with(serviceByFile, fileID) {
			if slices.Contains(fileIDs(svc.GetFiles()), fileID) && !yield(svc) {
				return
			}
		}
	}
}

// TasksWith yields the unfinished tasks that use the secret or config, ordered by id.
func (o *objects) TasksWith(fileID string) iter.Seq[*clusterpb.Task] {
	return o.tasks.with(taskByFile, fileID)
}

// resolveFiles selects the revision that new tasks get, for each secret or config in the new spec. The first choice is
// the revision that the change requests, and the second choice is the revision that the service already used. The
// current revision is used if neither choice is set, or if the selected revision has been deleted.
func (o *objects) resolveFiles(old *clusterpb.Service, next *raftpb.PutService) (resolved []*clusterpb.ResolvedFile, err error) {
	choices := slices.Concat(next.GetFiles(), old.GetFiles())
	for _, c := range next.GetSpec().GetTask().GetContainers() {
		for _, ref := range c.GetFiles() {
			if file.Resolved(resolved, ref) != nil {
				continue
			}
			f, ok := o.fileFor(choices, ref)
			if !ok {
				return nil, reject(notFound, "service %s: there is no %s %q", next.GetSpec().GetName(), file.Word(ref.GetKind()), ref.GetName())
			}
			r := file.Resolved(choices, ref)
			if _, kept := o.FileContent(f.GetId(), r.GetRevision()); !kept || r.GetFileId() != f.GetId() {
				r = ResolveFile(f)
			}
			resolved = append(resolved, r)
		}
	}
	return resolved, nil
}

// ResolveFile returns the current revision of a secret or config in the form that services store.
func ResolveFile(f *clusterpb.File) *clusterpb.ResolvedFile {
	return &clusterpb.ResolvedFile{
		Kind: f.GetSpec().GetKind(), Name: f.GetSpec().GetName(), FileId: f.GetId(),
		Revision: file.Present(f).GetNumber(), Template: f.GetSpec().GetTemplate(), Driver: f.GetSpec().GetDriver(), Tree: f.GetSpec().GetTree(),
		Live: f.GetSpec().GetLive(),
	}
}

// PutFile creates the secret or config at version 0, or replaces its spec and content at the given
// version.
func PutFile(p *raftpb.PutFile) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutFile{PutFile: p}}
}

// DeleteFile removes an unused secret or config.
func DeleteFile(id string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteFile{DeleteFile: &raftpb.DeleteFile{Id: id}}}
}

// putFile creates the secret or config if the version is 0, or replaces its spec and content at the given version. A
// write with identical content creates no new revision, but still moves services from earlier revisions to the current
// one. The exception is a write that has identical content and new labels: it does not touch the services.
func (tx *tx) putFile(p *raftpb.PutFile) error {
	old, _ := tx.files.get(p.GetId())
	f, err := tx.storeFile(p)
	if err != nil {
		return err
	}
	if file.Present(f).GetNumber() == file.Present(old).GetNumber() && !maps.Equal(f.GetSpec().GetLabels(), old.GetSpec().GetLabels()) {
		return nil
	}
	if err := tx.propagateFiles([]*clusterpb.File{f}, p.GetNoRoll()); err != nil {
		return err
	}
	tx.pruneRevisions(f)
	return nil
}

// storeFile writes the secret or config without updating the services that use it. Even identical content creates a new
// revision if tasks must now interpret the content differently, for example as a template.
func (tx *tx) storeFile(p *raftpb.PutFile) (*clusterpb.File, error) {
	kind, name := p.GetSpec().GetKind(), p.GetSpec().GetName()
	if p.GetId() == "" || name == "" {
		return nil, reject(invalid, "a %s needs an id and a name", file.Word(kind))
	}
	if other, ok := tx.FileByName(kind, name); ok && other.GetId() != p.GetId() {
		return nil, rejectName(file.Word(kind), name, "")
	}
	old, exists := tx.files.get(p.GetId())
	if err := checkVersion(file.Name(p.GetSpec()), old.GetVersion(), p.GetVersion()); err != nil {
		return nil, err
	}
	now := timestamppb.New(tx.now)
	if !exists {
		old = &clusterpb.File{Id: p.GetId(), CreatedAt: now}
	}
	f := shallow(old)
	f.Version, f.UpdatedAt, f.Spec = tx.index, now, p.GetSpec()
	present, ok := tx.FileContent(f.GetId(), file.Present(f).GetNumber())
	if !ok || !bytes.Equal(present, p.GetContent()) || !proto.Equal(ResolveFile(old), ResolveFile(f)) {
		next := file.Present(f).GetNumber() + 1
		f.Revisions = append(slices.Clone(f.GetRevisions()), &clusterpb.FileRevision{Number: next, CreatedAt: now})
		set(tx, &tx.contents, &clusterpb.FileContent{Id: contentID(f.GetId(), next), Content: p.GetContent()})
	}
	set(tx, &tx.files, f)
	return f, nil
}

// propagateFiles updates services to the current revisions of the changed secrets and configs. Each service gets one
// rolling update, unless noRoll is set. A job gets the revisions on its next run, because a new password is not a
// reason to rerun the job.
func (tx *tx) propagateFiles(changed []*clusterpb.File, noRoll bool) error {
	var users []string
	for _, f := range changed {
		for svc := range tx.ServicesWith(f.GetId()) {
			users = append(users, svc.GetId())
		}
	}
	slices.Sort(users)
	for _, serviceID := range slices.Compact(users) {
		svc, _ := tx.services.get(serviceID)
		files, message := slices.Clone(svc.GetFiles()), ""
		for _, f := range changed {
			if i, present := slices.Index(fileIDs(files), f.GetId()), ResolveFile(f); i >= 0 && files[i].GetRevision() != present.GetRevision() {
				files[i], message = present, fmt.Sprintf("%s has a new content, revision %d", file.Name(f.GetSpec()), present.GetRevision())
			}
		}
		if file.Same(files, svc.GetFiles()) {
			continue
		}
		if noRoll || spec.IsJob(svc.GetSpec()) {
			next := shallow(svc)
			next.Files = files
			set(tx, &tx.services, next)
			continue
		}
		err := tx.putService(&raftpb.PutService{
			Id: svc.GetId(), Version: svc.GetVersion(), Spec: svc.GetSpec(), Images: svc.GetImages(), Restarts: svc.GetRestarts(), Files: files,
			Message: message,
		})
		if err != nil {
			return err
		}
	}
	for _, f := range changed {
		tx.propagateLiveFile(f)
	}
	return nil
}

// pruneRevisions deletes the revisions of a secret or config that are neither in use nor available
// for a rollback.
func (tx *tx) pruneRevisions(f *clusterpb.File) {
	used := map[uint64]bool{file.Present(f).GetNumber(): true}
	note := func(list []*clusterpb.ResolvedFile) {
		for _, r := range list {
			if r.GetFileId() == f.GetId() {
				used[r.GetRevision()] = true
			}
		}
	}
	for svc := range tx.services.with(serviceByFile, f.GetId()) {
		note(svc.GetFiles())
		for _, r := range svc.GetHistory() {
			note(r.GetFiles())
		}
	}
	for t := range tx.TasksWith(f.GetId()) {
		note(t.GetFiles())
	}
	kept := shallow(f)
	kept.Revisions = nil
	for _, r := range f.GetRevisions() {
		if used[r.GetNumber()] || tx.isInHistory(f.GetId(), r.GetNumber()) {
			kept.Revisions = append(kept.Revisions, r)
		} else {
			tx.deleteContent(f.GetId(), r.GetNumber())
		}
	}
	set(tx, &tx.files, kept)
}

func (tx *tx) deleteContent(fileID string, revision uint64) {
	if c, ok := tx.contents.get(contentID(fileID, revision)); ok {
		remove(tx, &tx.contents, c)
	}
}

// deleteFile removes a secret or config and its content. The removal fails if a service, a volume, a route or the
// backup schedule references the object, an unfinished task uses it, or a rollout may still roll back to it.
func (tx *tx) deleteFile(d *raftpb.DeleteFile) error {
	f, ok := tx.files.get(d.GetId())
	if ok && d.GetKeepNeeded() {
		return tx.retireFile(f)
	}
	if !ok || f.GetRemoved() {
		return reject(notFound, "file %s is gone", d.GetId())
	}
	if err := tx.checkFileUnused(f); err != nil {
		return err
	}
	tx.dropFile(f)
	return nil
}

func (tx *tx) dropFile(f *clusterpb.File) {
	remove(tx, &tx.files, f)
	for _, r := range f.GetRevisions() {
		tx.deleteContent(f.GetId(), r.GetNumber())
	}
}

// checkFileUnreferenced fails if a current spec or setting refers to f, or a route that a rollout may restore.
func (tx *tx) checkFileUnreferenced(f *clusterpb.File) error {
	if IsBackupSecret(tx.cluster.one(), f) {
		return reject(precondition, "%s is in use by the backup schedule", file.Name(f.GetSpec()))
	}
	if IsACMESecret(tx.cluster.one(), f) {
		return reject(precondition, "%s is in use by the ACME settings", file.Name(f.GetSpec()))
	}
	for v := range tx.Volumes() {
		if volume.HasSecret(v, f.GetId()) {
			return reject(precondition, "%s is in use by volume %s", file.Name(f.GetSpec()), v.GetId())
		}
	}
	if err := tx.checkRouteSecretUnused(f); err != nil {
		return err
	}
	var users []string
	for svc := range tx.ServicesWith(f.GetId()) {
		users = append(users, svc.GetSpec().GetName())
	}
	if len(users) > 0 {
		return reject(precondition, "%s is in use by %s", file.Name(f.GetSpec()), formatServiceNames(users))
	}
	return nil
}

func (tx *tx) checkFileUnused(f *clusterpb.File) error {
	if err := tx.checkFileUnreferenced(f); err != nil {
		return err
	}
	var users []string
	for t := range tx.TasksWith(f.GetId()) {
		users = append(users, t.GetServiceName())
	}
	if len(users) > 0 {
		return reject(precondition, "%s is in use until the tasks of %s have stopped", file.Name(f.GetSpec()), formatServiceNames(users))
	}
	for svc := range tx.services.with(serviceByFile, f.GetId()) {
		if !rollout.IsOver(svc.GetUpdate().GetState()) && slices.Contains(fileIDs(rollout.Retreat(svc).GetFiles()), f.GetId()) {
			users = append(users, svc.GetSpec().GetName())
		}
	}
	if len(users) > 0 {
		return reject(precondition, "%s is needed until the rollout of %s is over, which may go back to it", file.Name(f.GetSpec()), formatServiceNames(users))
	}
	return nil
}
