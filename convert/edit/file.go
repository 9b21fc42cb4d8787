package edit

import (
	"slices"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
)

// files defines the flags for the container's secrets and configs.
func (e *Edits) files() {
	for _, kind := range []clusterpb.FileKind{file.Secret, file.Config} {
		word, at := file.Word(kind), file.Path(&clusterpb.FileReference{Kind: kind, Name: "NAME"})
		const forms = ": NAME, or KEY=VALUE[,...] with the keys source, target, uid, gid and mode"
		listFlag(e, list{word, "", word + " to mount at " + at + forms, "add or replace a " + word + forms, "remove a " + word + " by its name"}, flags.File(kind),
			func(s *Spec, ref *clusterpb.FileReference) {
				// A reference with the same target path is replaced, so the command is idempotent.
				c := container(s)
				if i := slices.IndexFunc(c.GetFiles(), func(old *clusterpb.FileReference) bool { return file.Path(old) == file.Path(ref) }); i >= 0 {
					c.Files[i] = ref
					return
				}
				c.Files = append(c.GetFiles(), ref)
			},
			func(s *Spec, name string) {
				c := container(s)
				c.Files = slices.DeleteFunc(c.GetFiles(), func(old *clusterpb.FileReference) bool { return old.GetKind() == kind && old.GetName() == name })
			})
	}
}
