package service

import (
	"fmt"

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
			f, ok := st.FileByName(ref.GetKind(), ref.GetName())
			if !ok {
				return fmt.Errorf("no %s %q: %w", file.Word(ref.GetKind()), ref.GetName(), errdefs.ErrNotFound)
			}
			if err := checkMountsInside(st, f, ref, spec.MountsInside(c, ref)); err != nil {
				return err
			}
		}
	}
	return spec.ValidateFileTemplates(next, func(ref *clusterpb.FileReference) ([]byte, bool) {
		f, _ := st.FileByName(ref.GetKind(), ref.GetName())
		revision := file.Present(f).GetNumber()
		if r := file.Resolved(have, ref); r.GetFileId() == f.GetId() {
			revision = r.GetRevision()
		}
		content, _ := st.FileContent(f.GetId(), revision)
		return content, f.GetSpec().GetTemplate()
	})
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
