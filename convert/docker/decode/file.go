package decode

import (
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// CreateFile returns the request that creates a secret or a config. Docker's config spec has a
// subset of the fields of its secret spec.
func CreateFile(kind clusterpb.FileKind, s swarm.SecretSpec) (*controlpb.CreateFileRequest, error) {
	r := new(reader)
	request := &controlpb.CreateFileRequest{Spec: fileSpec(r, kind, s), Content: s.Data}
	return request, r.err
}

// UpdateFile returns the request that replaces the labels of old and, unlike in Docker, its data.
func UpdateFile(old *clusterpb.File, s swarm.SecretSpec) (*controlpb.UpdateFileRequest, error) {
	r, was := new(reader), old.GetSpec()
	is := fileSpec(r, was.GetKind(), s)
	const reason = "only Labels and Data can be updated"
	r.unsupported(is.GetName() != "" && is.GetName() != was.GetName(), "Name", reason)
	r.unsupported(s.Driver != nil && is.GetDriver() != was.GetDriver(), "Driver", reason)
	r.unsupported(s.Templating != nil && is.GetTemplate() != was.GetTemplate(), "Templating", reason)
	return &controlpb.UpdateFileRequest{Kind: was.GetKind(), File: old.GetId(), Content: s.Data, SetLabels: true, Labels: s.Labels}, r.err
}

func fileSpec(r *reader, kind clusterpb.FileKind, s swarm.SecretSpec) *clusterpb.FileSpec {
	driver, templating := orZero(s.Driver), orZero(s.Templating)
	oneOf(r, "Templating.Name", templating.Name, docker.TemplateDriver)
	r.unsupported(len(templating.Options) > 0, "Templating.Options", "templates have no options")
	r.unsupported(len(driver.Options) > 0, "Driver.Options", "a driver receives the secret's labels")
	return &clusterpb.FileSpec{Kind: kind, Name: s.Name, Labels: s.Labels, Template: templating.Name != "", Driver: driver.Name}
}
