package definition

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/internal/volume/application"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// externalSecrets returns the secrets that a stack uses and does not own, with the values that its services have. The
// cluster does not store the value of a secret with a driver.
func externalSecrets(st *state.State, name string) (found []*clusterpb.DeclaredFile) {
	seen := make(map[string]bool)
	for _, svc := range state.StackServices(st, name) {
		for _, used := range svc.GetFiles() {
			f := state.FileRecord(st, used.GetFileId())
			content, _ := st.FileContent(used.GetFileId(), used.GetRevision())
			isExternal := f.GetSpec().GetKind() == file.Secret && stack.Of(f.GetSpec()) != name
			if isExternal && len(content) > 0 && !seen[f.GetId()] {
				seen[f.GetId()] = true
				found = append(found, &clusterpb.DeclaredFile{Spec: f.GetSpec(), Content: content})
			}
		}
	}
	return found
}

// removedFiles returns the stack's own secrets and configs that were removed, and that its services use again after a
// rollback. It omits those that the stack has created again.
func removedFiles(st *state.State, name string) (found []*clusterpb.DeclaredFile) {
	seen := make(map[string]bool)
	for _, svc := range state.StackServices(st, name) {
		for _, used := range svc.GetFiles() {
			f := state.FileRecord(st, used.GetFileId())
			current, _ := st.FileByName(used.GetKind(), used.GetName())
			if f.GetRemoved() && stack.Of(f.GetSpec()) == name && stack.Of(current.GetSpec()) != name && !seen[file.Name(used)] {
				seen[file.Name(used)] = true
				content, _ := st.FileContent(used.GetFileId(), used.GetRevision())
				found = append(found, &clusterpb.DeclaredFile{Spec: f.GetSpec(), Content: content})
			}
		}
	}
	return found
}

func (d Definition) isExternal(f *clusterpb.DeclaredFile) bool {
	return stack.Of(f.GetSpec()) != d.Stack()
}

// Deployable returns the objects to deploy. It never changes an external secret, which other services may use, and which no
// rollback would restore. If that secret has changed or is gone and mayCopy is true, the stack gets its own copy instead.
func (d Definition) Deployable(st *state.State, mayCopy bool) *clusterpb.ObjectSet {
	set := proto.CloneOf(d.GetObjects())
	set.Files = slices.DeleteFunc(set.Files, d.isExternal)
	for _, f := range d.GetObjects().GetFiles() {
		name := f.GetSpec().GetName()
		current, _ := contentOf(st, file.Secret, name)
		if !mayCopy || !d.isExternal(f) || bytes.Equal(current, f.GetContent()) {
			continue
		}
		own := proto.CloneOf(f)
		own.Spec.Name, own.Spec.Labels = application.CopyName(d.Stack(), name), nil
		set.Files = append(set.Files, own)
		for _, s := range set.GetServices() {
			replaceSecret(s.GetSpec(), name, own.GetSpec().GetName())
		}
	}
	return set
}

// replaceSecret mounts another secret at the same paths.
func replaceSecret(s *clusterpb.ServiceSpec, from, to string) {
	for _, c := range s.GetTask().GetContainers() {
		for _, ref := range c.GetFiles() {
			if ref.GetKind() != file.Secret || ref.GetName() != from {
				continue
			}
			ref.Name = to
			if !ref.GetEnv() {
				ref.Target = cmp.Or(ref.GetTarget(), from)
			}
		}
	}
}

// effectiveSecret returns the name of a stack's copy of an external secret if a service uses that copy, and otherwise name.
func effectiveSecret(st *state.State, stackName, name string) string {
	own := &clusterpb.FileReference{Kind: file.Secret, Name: application.CopyName(stackName, name)}
	for _, svc := range state.StackServices(st, stackName) {
		if file.Resolved(svc.GetFiles(), own) != nil {
			return own.GetName()
		}
	}
	return name
}
