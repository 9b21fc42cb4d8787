// Package plan decides which objects "muster migrate" copies from a Docker host. It does no I/O.
package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Source is the inventory of a Docker host. Only a Swarm manager has services, tasks, nodes, secrets and configs.
type Source struct {
	Info system.Info
	// Remote is the reason why the host's files and processes are out of the client's reach, or "".
	Remote string

	Containers []container.Summary
	Volumes    []volume.Volume
	Images     []image.InspectResponse
	Networks   []network.Summary
	Services   []swarm.Service
	Tasks      []swarm.Task
	Nodes      []swarm.Node
	Secrets    []swarm.Secret
	Configs    []swarm.Config
}

// Destination lists the objects that muster already has. Image names are in the form of [Tag].
type Destination struct {
	// Manager is false for a worker, and for a node that is not in a cluster.
	Manager bool
	// Volumes contains the volumes that have data on some node, and Mounted those that a task or container uses.
	Volumes, Mounted map[string]bool
	// Images contains the images of the connected node that have the name of a source image.
	Images map[string]image.InspectResponse
	// Loaded maps the name of each image that was built or loaded in the cluster to a manager that has it.
	Loaded   map[string]string
	Networks map[string]bool
	Secrets  map[string]bool
	Configs  map[string][]byte
}

// Request is the user's selection.
type Request struct {
	// Names are stacks, Compose projects, services, containers or single objects. Empty selects everything.
	Names []string
	Skip  []Object
	// Rename maps the names of source volumes to their names in muster.
	Rename map[string]string
}

// Kind is the type of an object.
type Kind string

// The kinds. Only the first four are copied.
const (
	Secret  Kind = "secret"
	Config  Kind = "config"
	Image   Kind = "image"
	Volume  Kind = "volume"
	Bind    Kind = "bind"
	Network Kind = "network"
	Node    Kind = "node"
)

// Object identifies an object of the source. In [Request.Skip], an empty name matches all objects of the kind.
type Object struct {
	Kind Kind
	Name string
}

// Status is the decision about an object, or the result of applying it.
type Status string

const (
	// Copy means that muster lacks the object. It becomes Copied or Failed.
	Copy Status = "copy"
	// Compare means that muster has a volume of that name. It becomes Present, Blocked or Failed.
	Compare Status = "compare"
	// Copied means that the object was copied and verified.
	Copied Status = "copied"
	// Present means that muster already has the object.
	Present Status = "present"
	// Skipped means that the object needs no copy, or that the user excluded it.
	Skipped Status = "skipped"
	// Manual means that the command does not copy such objects.
	Manual Status = "manual"
	// Blocked means that the user must remove an obstacle, and run the command again.
	Blocked Status = "blocked"
	// Failed means that the copy or its verification returned an error.
	Failed Status = "failed"
)

// Step is the decision about one object.
type Step struct {
	Object
	Status Status
	// Detail gives the reason for the status, and any remedy.
	Detail string

	// Volume is set for a volume whose directory the client can read. Target is its definition in muster.
	Volume *volume.Volume
	Target *clusterpb.VolumeSpec
	// Image is set for an image to copy.
	Image *image.InspectResponse
	// File is set for a secret or config to copy. A secret has no data: its value is in each of Mounts.
	File   swarm.SecretSpec
	Mounts []Mount
}

// Mount is a file in a running container.
type Mount struct{ Container, Path string }

func (s Step) with(status Status, format string, args ...any) Step {
	s.Status, s.Detail = status, fmt.Sprintf(format, args...)
	return s
}

type planner struct {
	src Source
	dst Destination
	*selection
	rename map[string]string
}

// New returns a step for each selected object. Secrets come first, because their containers may exit.
func New(src Source, dst Destination, r Request) ([]Step, error) {
	r = r.withShortNames(src.Volumes)
	p := planner{src: src, dst: dst, selection: newSelection(src, r.Names), rename: r.Rename}
	volumes := p.volumes()
	var steps []Step
	for _, kind := range [][]Step{p.secrets(), p.configs(), p.images(), volumes, p.binds(), p.networks(), append(p.nodes(), p.otherNodes()...)} {
		slices.SortStableFunc(kind, func(a, b Step) int { return cmp.Compare(a.Name, b.Name) })
		steps = append(steps, kind...)
	}
	if err := cmp.Or(p.checkNames(), checkRenames(volumes, r.Rename)); err != nil {
		return nil, err
	}
	for _, o := range r.Skip {
		if !skip(steps, o) && o.Name != "" {
			return nil, errtext.Invalidf("--skip: the selection has no %s %s", o.Kind, text.Quote(o.Name))
		}
	}
	return steps, checkTargets(steps)
}

// skip marks the steps that match o, and reports whether there are any.
func skip(steps []Step, o Object) (found bool) {
	for i, s := range steps {
		if s.Kind == o.Kind && (o.Name == "" || o.Name == s.Name || o.Kind == Image && Tag(o.Name) == s.Name) {
			steps[i], found = Step{Object: s.Object, Status: Skipped, Detail: "excluded by --skip"}, true
		}
	}
	return found
}

func checkRenames(volumes []Step, rename map[string]string) error {
	for _, from := range slices.Sorted(maps.Keys(rename)) {
		if !slices.ContainsFunc(volumes, func(s Step) bool { return s.Name == from }) {
			return errtext.Invalidf("--rename-volume: Docker has no volume %s; use a name that --plan shows", text.Quote(from))
		}
	}
	return nil
}

// checkTargets rejects a plan in which two volumes get the same name.
func checkTargets(steps []Step) error {
	sources := make(map[string]string)
	for _, s := range steps {
		if s.Target == nil {
			continue
		}
		if other, taken := sources[s.Target.GetName()]; taken {
			return errtext.Invalidf("volumes %s and %s would both be named %s: rename or skip one of them", other, s.Name, s.Target.GetName())
		}
		sources[s.Target.GetName()] = s.Name
	}
	return nil
}
