package plan

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/fields"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// planFile creates or changes a secret or config.
func (p *planner) planFile(want *clusterpb.DeclaredFile) (err error) {
	k := fileKey(want.GetSpec())
	f, exists := p.before.FileByName(want.GetSpec().GetKind(), k.name)
	o, next := p.list(k, f, stack.Keep), want
	if exists {
		if err := checkOwner(k, stack.Of(f.GetSpec()), p.request.GetStack()); err != nil {
			return err
		}
		live := &clusterpb.DeclaredFile{Spec: f.GetSpec()}
		live.Content, _ = p.before.FileContent(f.GetId(), file.Present(f).GetNumber())
		base, _ := fileIn(p.before, p.base, k)
		next = reconcile(p, o, cmp.Or(base, live), live, want)
		if !bytes.Equal(next.GetContent(), want.GetContent()) && !bytes.Equal(base.GetContent(), want.GetContent()) {
			// If the manual change were kept, the newly declared content would never be stored. The new stack
			// revision would then refer to missing content.
			return fmt.Errorf("%s was changed manually and its declared content has also changed: declare its current content, or use --on-drift overwrite: %w",
				k, errdefs.ErrFailedPrecondition)
		}
		if o.Fields = fields.Diff(live, next); len(o.GetFields()) > 0 {
			o.Action = stack.Change
		}
	} else {
		o.Action, o.Object.Id = stack.Create, id.New()
	}
	if o.GetAction() != stack.Keep {
		if err := spec.ValidateFile(next.GetSpec(), next.GetContent()); err != nil {
			return k.wrap(err)
		}
		put := &raftpb.PutFile{Id: o.GetObject().GetId(), Version: f.GetVersion(), Spec: next.GetSpec(), Content: next.GetContent()}
		p.change.Files = append(p.change.Files, put)
		if p.trial, err = try(p.trial, state.PutFile(put)); err != nil {
			return err
		}
		f, _ = p.trial.File(put.GetId())
	}
	revision := state.ResolveFile(f)
	// The manual change was kept. Record the previously declared revision of the secret or config, so that the next
	// deploy detects the drift again.
	if !bytes.Equal(next.GetContent(), want.GetContent()) {
		revision = revisionIn(p.base, want.GetSpec())
	}
	recordFile(p.next, want.GetSpec(), revision)
	return nil
}

func recordFile(r *clusterpb.StackRevision, s *clusterpb.FileSpec, revision *clusterpb.ResolvedFile) {
	r.Objects.Files, r.Files = append(r.Objects.Files, &clusterpb.DeclaredFile{Spec: s}), append(r.Files, revision)
}

// revisionIn returns the revision of a secret or config that a stack revision uses, or nil.
func revisionIn(r *clusterpb.StackRevision, s *clusterpb.FileSpec) *clusterpb.ResolvedFile {
	return file.Resolved(r.GetFiles(), &clusterpb.FileReference{Kind: s.GetKind(), Name: s.GetName()})
}

// fileIn returns a secret or config as a stack revision declared it, or nil. kept is false if its
// content is no longer stored, as after a manual removal.
func fileIn(st *state.State, r *clusterpb.StackRevision, k key) (f *clusterpb.DeclaredFile, kept bool) {
	s := find(r.GetObjects().GetFiles(), fileKey, k).GetSpec()
	if s == nil {
		return nil, false
	}
	revision := revisionIn(r, s)
	content, kept := st.FileContent(revision.GetFileId(), revision.GetRevision())
	return &clusterpb.DeclaredFile{Spec: s, Content: content}, kept
}
