package file

import (
	"cmp"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// usersOf returns the services that use each revision of a secret or config. A service uses the revision that its new
// tasks get. A task uses its revision until it exits.
func usersOf(st *state.State, fileID string) (list []*controlpb.FileUser) {
	type key struct {
		service  string
		revision uint64
	}
	users := make(map[key]*controlpb.FileUser)
	user := func(serviceID, name string, files []*clusterpb.ResolvedFile) *controlpb.FileUser {
		i := slices.IndexFunc(files, func(r *clusterpb.ResolvedFile) bool { return r.GetFileId() == fileID })
		k := key{serviceID, files[i].GetRevision()}
		if users[k] == nil {
			users[k] = &controlpb.FileUser{ServiceId: serviceID, Name: name, Revision: k.revision}
			list = append(list, users[k])
		}
		return users[k]
	}
	for svc := range st.ServicesWith(fileID) {
		user(svc.GetId(), svc.GetSpec().GetName(), svc.GetFiles())
	}
	for t := range st.TasksWith(fileID) {
		user(t.GetServiceId(), t.GetServiceName(), t.GetFiles()).Tasks++
	}
	slices.SortFunc(list, func(a, b *controlpb.FileUser) int {
		return cmp.Or(cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(a.GetRevision(), b.GetRevision()), cmp.Compare(a.GetServiceId(), b.GetServiceId()))
	})
	return list
}

// checkUsers rejects new content for f if the content's templates cannot be expanded for one of the services that use
// f.
func checkUsers(st *state.State, f *clusterpb.File, content []byte) error {
	for svc := range st.ServicesWith(f.GetId()) {
		err := spec.ValidateFileTemplates(svc.GetSpec(), func(ref *clusterpb.FileReference) ([]byte, bool) {
			r := file.Resolved(svc.GetFiles(), ref)
			if r.GetFileId() == f.GetId() {
				return content, r.GetTemplate()
			}
			other, _ := st.FileContent(r.GetFileId(), r.GetRevision())
			return other, r.GetTemplate()
		})
		if err != nil {
			return err
		}
	}
	return nil
}
