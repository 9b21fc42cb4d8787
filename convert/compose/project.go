package compose

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/internal/layout"
	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/task/stackplan"
	projectvolume "github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
)

// project holds the state of one translation of a model. Functions that take a project record errors in the model
// and continue, so that one run reports all errors.
type project struct {
	*model.Model
	name     string
	bindHost bool
	isolated bool
	// checkOnly is set if the objects are discarded. In that case, the files that the objects refer to may be missing.
	checkOnly bool
	// keepSecret is set unless checkOnly is.
	keepSecret stackplan.KeepSecret
	// useScopedImages is set unless checkOnly is. scopedImages maps each default image name that it replaces.
	useScopedImages stackplan.UseScopedImages
	scopedImages    map[string]string
	// workloads holds the services and jobs by key.
	workloads map[string]value
	// awaited holds the keys of the services that must complete before another service can start.
	awaited map[string]bool
	// needsDefault is set once a service attaches to the default network.
	needsDefault bool
	// trees holds the configs created from project binds, by name.
	trees map[string]*clusterpb.DeclaredFile
	// uploadWarnings holds the binds to which each warning about uploads applies.
	uploadWarnings map[uploadWrites][]value
	// deploy is nil unless a command deploys the result.
	deploy *projectvolume.Deploy
	// layout is set if the files have project binds, unless bindHost or isolated is set.
	layout *layout.Layout
	// absolute holds the other sources of binds by their expanded path. With bindHost, it has only Docker's socket, and
	// with isolated, it is empty.
	absolute map[string]*absoluteSource
	// dataVolumes holds the volumes that project binds mount, by name.
	dataVolumes map[string]*projectvolume.Volume
	// hostDir replaces the project's directory in the host paths of relative binds, if it is set.
	hostDir string
	// literalEnv becomes [Stack.LiteralEnv].
	literalEnv map[string]bool
	// declarations is passed on to the [Stack].
	declarations map[string]value
}

func newProject(m *model.Model, o Options) *project {
	return &project{
		Model: m, name: o.Name, bindHost: o.BindHost, isolated: o.Isolated, literalEnv: make(map[string]bool), declarations: make(map[string]value),
		workloads: make(map[string]value), awaited: make(map[string]bool), trees: make(map[string]*clusterpb.DeclaredFile),
		dataVolumes: make(map[string]*projectvolume.Volume), absolute: make(map[string]*absoluteSource),
		uploadWarnings: make(map[uploadWrites][]value),
	}
}

func (p *project) translate() *Stack {
	objects := &clusterpb.ObjectSet{Volumes: declareVolumes(p)}
	services, built := declareServices(p)
	objects.Services = services
	warnOfUploads(p)
	objects.Volumes = declareDataVolumes(p, objects.GetVolumes())
	objects.Networks = declareNetworks(p)
	objects.Files = slices.Concat(declareFiles(p, file.Secret), declareFiles(p, file.Config), sortedValues(p.trees))
	return &Stack{
		Objects: objects, Built: built, LiteralEnv: p.literalEnv, Warnings: p.Warnings(), UnmountedExternal: unmountedExternal(p, services),
		Exposed: exposedPorts(p), Builds: buildKeys(p), declarations: p.declarations,
	}
}

// canSkip reports whether err is a read error for a file that the translation does not need.
func (p *project) canSkip(err error) bool {
	_, unreadable := errors.AsType[*fs.PathError](err)
	return unreadable && p.checkOnly
}

// objectName returns the full name of a network, volume, secret or config.
func (p *project) objectName(v value) string {
	if isExternal(v) {
		return cmp.Or(v.Get("name").Text(), v.Key())
	}
	return cmp.Or(v.Get("name").Text(), p.name+"_"+v.Key())
}

// serviceName returns the full name of the service with the given key. An unknown key is treated as
// the name of a service outside the stack.
func (p *project) serviceName(key string) string {
	if v, ok := p.workloads[key]; ok {
		return cmp.Or(v.Get(extension, "name").Text(), p.name+"_"+strings.ReplaceAll(key, ".", "-"))
	}
	return key
}

// declaration returns the entry with the given key in a top-level section. ref is the value that
// refers to it.
func (p *project) declaration(section, key string, ref value) value {
	all := p.Root().Get(section)
	if !all.Has(key) && (section != "networks" || key != defaultNetwork) {
		ref.Errorf("%q is not declared: add it to the top-level %s", key, section)
	}
	return all.Get(key)
}

// labels reads labels and adds the stack label.
func (p *project) labels(v value) map[string]string {
	labels := make(map[string]string)
	putPairs(&labels, v)
	if owner, ok := labels[stack.Label]; ok && owner != p.name && !p.checkOnly {
		v.Errorf("%s is %q, but the stack is %s: remove the label", stack.Label, owner, p.name)
	}
	labels[stack.Label] = p.name
	return labels
}

// own returns the declarations that are not external, and checks that their names are unique. kind is a
// word such as "network".
func (p *project) own(kind string, declarations []value) (own []value) {
	taken := make(map[string]value)
	for _, v := range declarations {
		name := p.objectName(v)
		p.declarations[kind+" "+name] = v
		switch other, twice := taken[name]; {
		case isExternal(v):
			for _, entry := range v.Entries() {
				if key := entry.Key(); key != "name" && key != "external" {
					entry.Warnf("has no effect, because %s is external", name)
				}
			}
		case twice:
			v.Errorf("the name %s is also used at %s", name, other.Where())
		default:
			own, taken[name] = append(own, v), v
		}
	}
	return own
}

func isExternal(v value) bool { return get(v.Get("external"), flags.Bool) }

// validated translates v. If the translation succeeds, the result is checked against the cluster's own rules. A
// validation error is reported at the key that causes it.
func validated[T any](p *project, v value, read func(*project, value) T, validate func(T) error) T {
	before := p.Failures()
	result := read(p, v)
	if p.Failures() > before {
		return result
	}
	if err := validate(result); err != nil {
		model.Blame(v, func(part value) bool {
			again := validate(read(p, part))
			return again != nil && again.Error() == err.Error()
		}, "image", "build").Errorf("%s", WithKeys(err.Error()))
	}
	return result
}

// deployedSpec returns the spec of a workload's service in the cluster, or nil.
func (p *project) deployedSpec(workload value) *clusterpb.ServiceSpec {
	for _, svc := range p.deploy.Deployed(p.name).Objects.GetServices() {
		if svc.GetSpec().GetName() == p.serviceName(workload.Key()) {
			return svc.GetSpec()
		}
	}
	return nil
}

// containerItems returns the items of a list in the pre_start steps of a workload, and then in the workload itself.
func containerItems(workload value, key string) (all []value) {
	for _, container := range append(workload.Get("pre_start").Items(), workload) {
		all = append(all, container.Get(key).Items()...)
	}
	return all
}
