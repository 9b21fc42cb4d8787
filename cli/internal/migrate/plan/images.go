package plan

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	dockerimage "github.com/moby/moby/api/types/image"

	"github.com/muster/muster/proto/image"
)

// Tag returns the short form of an image's name, with its tag: nginx:latest. It returns "" for an invalid reference.
func Tag(reference string) string {
	ref, err := image.Parse(reference)
	if err != nil {
		return ""
	}
	return image.Familiar(ref.Name())
}

// SameImage reports whether two images have the same files and run in the same way. Their IDs may differ even so,
// because Docker's classic store identifies an image by its config, and containerd by its manifest.
func SameImage(a, b dockerimage.InspectResponse) bool {
	configA, errA := json.Marshal(a.Config)
	configB, errB := json.Marshal(b.Config)
	return a.ID == b.ID ||
		errA == nil && errB == nil && bytes.Equal(configA, configB) && a.Architecture == b.Architecture && slices.Equal(a.RootFS.Layers, b.RootFS.Layers)
}

func (p planner) images() (steps []Step) {
	// references maps each name that a workload uses to the reference as written, which may have a digest.
	references := make(map[string]string)
	for _, written := range p.used(Image) {
		references[Tag(written)] = written
	}
	for _, i := range p.src.Images {
		for _, tag := range i.RepoTags {
			name := Tag(tag)
			written, used := references[name]
			delete(references, name)
			s, explicit := Step{Object: Object{Image, name}, Image: &i}, p.namedImage(name)
			switch {
			case !explicit && isLoopbackPin(written) && !hasDigest(i, written):
				steps = append(steps, s.with(Blocked, "the service runs another version: %s", pullRemedy(name, written)))
			case explicit, !p.inRegistry(i, name) && (p.wants("", labelsOf(i)) || used):
				steps = append(steps, p.image(s))
			case used:
				steps = append(steps, s.with(Skipped, "nodes pull it from its registry"))
			}
		}
	}
	for name, written := range references {
		steps = append(steps, p.absentImage(name, written))
	}
	return steps
}

// namedImage reports whether the user specified an image with its tag. A name without a tag could be a stack's.
func (p planner) namedImage(name string) (found bool) {
	for _, arg := range p.names {
		if strings.Contains(arg, ":") && Tag(arg) == name {
			found = p.named(arg)
		}
	}
	return found
}

func labelsOf(i dockerimage.InspectResponse) map[string]string {
	if i.Config == nil {
		return nil
	}
	return i.Config.Labels
}

func (p planner) image(s Step) Step {
	switch existing, exists := p.dst.Images[s.Name]; {
	case exists && SameImage(*s.Image, existing):
		return s.with(Present, "")
	case exists:
		return s.with(Blocked, `muster has another image with this name: remove it with "muster image rm", or use --skip`)
	case p.dst.Loaded[s.Name] != "":
		return s.with(Blocked, "node %s has an image with this name: select that node with --host to compare them, or use --skip", p.dst.Loaded[s.Name])
	}
	return s.with(Copy, "")
}

// absentImage plans an image that a workload uses, but that has no tag on this host.
func (p planner) absentImage(name, written string) Step {
	s := Step{Object: Object{Image, name}}
	switch {
	case name == "" || strings.HasPrefix(written, "sha256:"):
		s.Name = written
		return s.with(Manual, `%s uses it by ID: name it with "docker tag"`, p.usersOf(Object{Image, written}))
	case strings.Contains(written, "@") && !isLoopbackPin(written):
		return s.with(Skipped, "nodes pull it from its registry")
	case p.dst.Loaded[name] != "":
		return s.with(Present, "not compared, because it is not on this host")
	case isLoopbackPin(name):
		return s.with(Manual, "muster's nodes cannot reach its registry: tag it, copy that tag, and use it in the stack file")
	case isLoopbackPin(written):
		return s.with(Blocked, "muster's nodes cannot reach its registry: %s", pullRemedy(name, written))
	}
	return s.with(Manual, "not on this host: unless a registry has it, run the command on a host that does")
}

// hasLoopbackRegistry reports whether an image's registry is on the Docker host, where muster's nodes cannot reach it.
func hasLoopbackRegistry(name string) bool {
	ref, _ := image.Parse(name)
	host := (&url.URL{Host: ref.Registry()}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// isLoopbackPin reports whether a reference has a digest in such a registry. A pull by digest moves no local tag.
func isLoopbackPin(reference string) bool {
	return strings.Contains(reference, "@") && hasLoopbackRegistry(reference)
}

func hasDigest(i dockerimage.InspectResponse, reference string) bool {
	_, digest, _ := strings.Cut(reference, "@")
	return slices.ContainsFunc(i.RepoDigests, func(d string) bool { return strings.HasSuffix(d, "@"+digest) })
}

func pullRemedy(name, reference string) string {
	return fmt.Sprintf(`run "docker pull %s" and tag that image as %s`, reference, name)
}

// inRegistry reports whether Docker pulled an image from the remote repository of a name, or pushed it there. In the
// containerd store every image has a repository digest, so only its identity is evidence.
func (p planner) inRegistry(i dockerimage.InspectResponse, name string) bool {
	origins := i.RepoDigests
	if slices.Contains(p.src.Info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"}) {
		origins = nil
	}
	if i.Identity != nil {
		for _, pull := range i.Identity.Pull {
			origins = append(slices.Clip(origins), pull.Repository)
		}
	}
	ref, _ := image.Parse(name)
	return !hasLoopbackRegistry(name) && slices.ContainsFunc(origins, func(origin string) bool {
		from, err := image.Parse(origin)
		return err == nil && from.Repository == ref.Repository
	})
}
