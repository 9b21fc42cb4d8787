package service

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// checkFiles rejects secrets and configs that do not exist, or whose templates cannot be expanded for the service. The
// "have" argument lists the revisions that the service already uses.
//
// Only full names match. Otherwise a mistyped name could match the ID prefix of another secret or config and expose
// that object to a container.
func checkFiles(st *state.State, have []*clusterpb.ResolvedFile, next *clusterpb.ServiceSpec) error {
	for _, c := range next.GetTask().GetContainers() {
		for _, ref := range c.GetFiles() {
			f, ok := state.FileFor(st, have, ref)
			if !ok {
				return fmt.Errorf("no %s %q: %w", file.Word(ref.GetKind()), ref.GetName(), errdefs.ErrNotFound)
			}
			isPlainTree := f.GetSpec().GetTree() && !f.GetSpec().GetTemplate() && f.GetSpec().GetLive() == nil
			if ref.GetWritable() && !isPlainTree {
				return fmt.Errorf("%s cannot be writable: only a tree that is not a template can: %w", file.Name(ref), errdefs.ErrInvalidArgument)
			}
			if err := checkMountsInside(st, f, ref, spec.MountsInside(c, ref)); err != nil {
				return err
			}
		}
	}
	return spec.ValidateFileTemplates(next, func(ref *clusterpb.FileReference) ([]byte, bool) {
		f, _ := state.FileFor(st, have, ref)
		revision := file.Present(f).GetNumber()
		if r := file.Resolved(have, ref); r.GetFileId() == f.GetId() {
			revision = r.GetRevision()
		}
		content, _ := st.FileContent(f.GetId(), revision)
		return content, f.GetSpec().GetTemplate()
	})
}

// withAddedFiles returns the revisions of a service after the user has added references. Such a reference means the
// secret or config that has the name now, even if the service uses a removed one.
func withAddedFiles(st *state.State, svc *clusterpb.Service, added []*clusterpb.FileReference) (files []*clusterpb.ResolvedFile) {
	for _, r := range svc.GetFiles() {
		isAdded := func(ref *clusterpb.FileReference) bool {
			return ref.GetKind() == r.GetKind() && ref.GetName() == r.GetName()
		}
		if !state.FileRecord(st, r.GetFileId()).GetRemoved() || !slices.ContainsFunc(added, isAdded) {
			files = append(files, r)
		} else if f, ok := st.FileByName(r.GetKind(), r.GetName()); ok {
			files = append(files, state.ResolveFile(f))
		}
	}
	return files
}

// checkMountsInside rejects mounts inside a secret or config that is a single file and not a directory tree. Before
// state format 3 it also rejects mounts inside a tree, because the cluster may have older nodes that do not create
// mount points in trees.
func checkMountsInside(st *state.State, f *clusterpb.File, ref *clusterpb.FileReference, inside []string) error {
	switch {
	case len(inside) == 0:
		return nil
	case !f.GetSpec().GetTree():
		return fmt.Errorf("mount at %s: %s is a file at %s, and nothing can be mounted inside it: %w",
			inside[0], file.Name(ref), file.Path(ref), errdefs.ErrInvalidArgument)
	}
	return feature.ConfigTreeMounts.Require(st.Cluster(), "a mount inside a config tree")
}
