package docker

import (
	"cmp"
	"os"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
)

// File is a secret or config. Docker uses the same format for both. Data is set only for a config.
// Revisions are the retained contents, with the current one last.
type File struct {
	swarm.Secret
	Revisions []FileRevision
}

// FileRevision is one revision of a secret or config. Services lists the services that use it for
// new or existing tasks.
type FileRevision struct {
	Number    uint64
	CreatedAt time.Time
	Services  []string `json:",omitempty"`
}

// FileOf returns a secret or config in Docker's shape.
func FileOf(r *controlpb.GetFileResponse) File {
	f := r.GetFile().GetFile()
	out := File{Secret: swarm.Secret{
		ID: f.GetId(), Meta: meta(f),
		Spec: swarm.SecretSpec{
			Annotations: swarm.Annotations{Name: f.GetSpec().GetName(), Labels: labels(f.GetSpec().GetLabels())},
			Data:        r.GetContent(),
		},
	}}
	if f.GetSpec().GetTemplate() {
		out.Spec.Templating = &swarm.Driver{Name: TemplateDriver}
	}
	if name := f.GetSpec().GetDriver(); name != "" {
		out.Spec.Driver = &swarm.Driver{Name: name}
	}
	for _, revision := range f.GetRevisions() {
		shown := FileRevision{Number: revision.GetNumber(), CreatedAt: revision.GetCreatedAt().AsTime()}
		for _, u := range r.GetFile().GetUsers() {
			if u.GetRevision() == shown.Number {
				shown.Services = append(shown.Services, u.GetName())
			}
		}
		out.Revisions = append(out.Revisions, shown)
	}
	return out
}

// TemplateDriver is Docker's name for the only template driver of secrets and configs.
const TemplateDriver = "golang"

// SecretReference is a secret that a container mounts. Revision is the revision that new tasks get.
type SecretReference struct {
	swarm.SecretReference
	Revision uint64 `json:",omitempty"`
}

// ConfigReference is like SecretReference, for a config.
type ConfigReference struct {
	swarm.ConfigReference
	Revision uint64 `json:",omitempty"`
}

func secrets(refs []*clusterpb.FileReference, resolved []*clusterpb.ResolvedFile) (out []SecretReference) {
	for _, ref := range refs {
		if ref.GetKind() != file.Secret {
			continue
		}
		r, at := file.Resolved(resolved, ref), target(ref)
		out = append(out, SecretReference{
			SecretReference: swarm.SecretReference{File: &at, SecretID: r.GetFileId(), SecretName: ref.GetName()}, Revision: r.GetRevision(),
		})
	}
	return out
}

func configs(refs []*clusterpb.FileReference, resolved []*clusterpb.ResolvedFile) (out []ConfigReference) {
	for _, ref := range refs {
		if ref.GetKind() != file.Config {
			continue
		}
		r, at := file.Resolved(resolved, ref), swarm.ConfigReferenceFileTarget(target(ref))
		out = append(out, ConfigReference{
			ConfigReference: swarm.ConfigReference{File: &at, ConfigID: r.GetFileId(), ConfigName: ref.GetName()}, Revision: r.GetRevision(),
		})
	}
	return out
}

// target returns the location of a secret or config in a container. Docker's target types for the
// two are identical.
func target(ref *clusterpb.FileReference) swarm.SecretReferenceFileTarget {
	return swarm.SecretReferenceFileTarget{
		Name: cmp.Or(ref.GetTarget(), ref.GetName()),
		UID:  strconv.FormatUint(uint64(ref.GetUid()), 10), GID: strconv.FormatUint(uint64(ref.GetGid()), 10),
		Mode: os.FileMode(file.Mode(ref)),
	}
}
