package compose

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/internal/layout"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/hostdata"
	projectvolume "github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/template"
)

// pathLists are the keys of the top-level x-muster that override the decision for a path.
var pathLists = []string{"data", "upload", "host"}

// projectBinds returns the project binds of a workload and of its pre_start steps.
func projectBinds(p *project, workload value) []value {
	return slices.DeleteFunc(binds(workload), func(v value) bool { return !p.isProjectBind(v) })
}

// listedPaths returns the paths in x-muster.data or x-muster.upload.
func listedPaths(p *project, key string) (paths []string) {
	for _, v := range p.Root().Get(extension, key).Items() {
		listed := p.portablePath(v.Text(), v.Template())
		if s := p.absolute[p.expand(v.Text())]; s != nil && !isRelative(v.Text()) {
			listed = s.path
		}
		paths = append(paths, listed)
	}
	return paths
}

// planBinds decides how the binds reach the nodes, and checks the devices. It must run before the services are read.
func planBinds(p *project) {
	checkListedPaths(p)
	if p.isolated {
		return
	}
	addAbsoluteBinds(p)
	hosts := queryHosts(p)
	checkDevices(p, hosts)
	if !p.bindHost {
		decideAbsoluteBinds(p, hosts)
		planLayout(p)
	}
	keepHostPaths(p)
	if p.bindHost { // possibly selected by keepHostPaths
		keepAbsoluteBinds(p)
		decideAbsoluteBinds(p, hosts)
	}
	reportAbsoluteBinds(p)
	if !p.bindHost {
		for _, workload := range p.Workloads() {
			checkDataMounts(p, workload)
		}
	}
}

func planLayout(p *project) {
	in := layout.Input{
		Stack: p.name, Dir: p.Abs("."), Home: p.Abs("~"), Data: listedPaths(p, "data"), Upload: listedPaths(p, "upload"),
		Copies: make(map[string][]byte),
	}
	for _, workload := range p.Workloads() {
		for _, v := range projectBinds(p, workload) {
			source := p.sourceOfBind(v)
			in.Mounts = append(in.Mounts, layout.Mount{Source: source, Target: v.Get("target").Text(), ReadOnly: get(v.Get("read_only"), flags.Bool)})
			in.Deployed = p.deploy.Deployed(p.name)
			in.Copies[layout.Path(source)] = deployedCopy(in.Deployed, treeName(p.name, source))
		}
	}
	if len(in.Mounts) > 0 {
		p.layout = layout.New(in)
	}
}

func isGlobal(workload value) bool {
	return strings.HasPrefix(workload.Get("deploy", "mode").Text(), "global")
}

// checkDataMounts reports the settings of a workload that conflict with a volume in place of a bind.
func checkDataMounts(p *project, workload value) {
	for _, v := range projectBinds(p, workload) {
		source, create := p.sourceOfBind(v), v.Get("bind", "create_host_path")
		at, ok := p.layout.Locate(layout.Path(source))
		if !ok {
			continue
		}
		if _, err := os.Lstat(p.Abs(source)); err != nil && !at.Volume.Used && create.IsSet() && !get(create, flags.Bool) {
			create.Errorf("%s does not exist: create it, or remove this key to start with an empty volume", source)
		}
		if isGlobal(workload) {
			v.Warnf("%s is a volume on one node, so the tasks of other nodes cannot start; for data on each node, use a named volume", source)
		}
	}
}

func deployedCopy(d projectvolume.Deployed, name string) []byte {
	for _, f := range d.Objects.GetFiles() {
		if f.GetSpec().GetKind() == file.Config && f.GetSpec().GetName() == name {
			return f.GetContent()
		}
	}
	return nil
}

// checkListedPaths reports the entries of [pathLists] that cannot have an effect. An entry without a mount is only a
// warning, because its service may be in an inactive profile.
func checkListedPaths(p *project) {
	listedIn := make(map[string]string)
	for _, key := range pathLists {
		for _, v := range p.Root().Get(extension, key).Items() {
			listed := p.expand(v.Text())
			switch other := listedIn[listed]; {
			case v.Text() == "":
				v.Errorf("must be the source of a bind mount, such as ./data")
			case key == "host" && isRelative(v.Text()):
				v.Errorf("must be an absolute path, such as /srv/media; for all relative paths, set x-muster.bind to host")
			case other != "" && other != key:
				v.Errorf("%s is also listed in x-muster.%s: remove one entry", v.Text(), other)
			case p.isolated && key != "host" && !isRelative(v.Text()):
				p.mayRead(v, "use a named volume")
			case !p.isolated && !isMounted(p, listed, key != "upload"):
				v.Warnf("has no effect, because no service mounts %s", v.Text())
			}
			listedIn[listed] = key
		}
	}
}

// isMounted reports whether an expanded path is the source of a bind. With nested, a parent or a subdirectory counts too.
func isMounted(p *project, expanded string, nested bool) bool {
	return slices.ContainsFunc(p.Workloads(), func(workload value) bool {
		return slices.ContainsFunc(binds(workload), func(v value) bool {
			source := p.expand(v.Get("source").Text())
			return source == expanded || nested && layout.Overlaps(source, expanded)
		})
	})
}

// addProjectBinds adds the project binds among a container's mounts to c, as volumes and copies.
func addProjectBinds(p *project, c *clusterpb.ContainerSpec, mounts []value) {
	for _, v := range slices.DeleteFunc(slices.Clone(mounts), func(v value) bool { return !p.isProjectBind(v) }) {
		source := p.sourceOfBind(v)
		if p.isolated {
			c.Files = append(c.Files, copyBind(p, v))
			continue
		}
		if template.Has(source) {
			v.Get("source").Errorf("a relative path cannot be a template: use a named volume with a templated name")
			continue
		}
		if at, ok := p.layout.Locate(layout.Path(source)); ok {
			rejectOptions(v, "the volume for "+source, "bind", "volume", "tmpfs", "image", extension)
			c.Mounts = append(c.Mounts, dataMount(p, v, mountPoint(v), at))
		} else {
			c.Files = append(c.Files, copyBind(p, v))
		}
		addNested(p, c, v, mounts)
	}
}

// addNested adds the paths below a bind's source that are stored elsewhere, so that the container sees one tree.
func addNested(p *project, c *clusterpb.ContainerSpec, bind value, mounts []value) {
	outer := mountPoint(bind)
	for _, nested := range p.layout.Nested(layout.Path(p.sourceOfBind(bind))) {
		target := path.Join(outer.GetTarget(), nested.Below)
		covers := func(v value) bool {
			other := mountPoint(v).GetTarget()
			return len(other) > len(outer.GetTarget()) && hostdata.Within(target, other)
		}
		// A container that has the file at another path does not need it twice. A read-only file in its data directory
		// would break the usual recursive chown in an entrypoint.
		isSame := func(v value) bool { return p.isProjectBind(v) && layout.Path(p.sourceOfBind(v)) == nested.Path }
		at, inVolume := p.layout.Locate(nested.Path)
		switch {
		case slices.ContainsFunc(mounts, covers):
		case inVolume:
			c.Mounts = append(c.Mounts, dataMount(p, bind, &clusterpb.Mount{Target: target, ReadOnly: outer.GetReadOnly()}, at))
		case !slices.ContainsFunc(mounts, isSame):
			c.Files = append(c.Files, &clusterpb.FileReference{Kind: file.Config, Name: treeName(p.name, nested.Path), Target: target})
		}
	}
}

// dataMount sets the source of m to a place in a volume. Like a bind mount, it hides the image's content.
func dataMount(p *project, bind value, m *clusterpb.Mount, at layout.Location) *clusterpb.Mount {
	name := at.Volume.Name
	if p.dataVolumes[name] == nil {
		p.dataVolumes[name] = at.Volume
		p.declarations["volume "+name] = bind
	}
	m.Source = &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{
		Volume: dataVolumeSpec(p, at.Volume), Subpath: at.Subpath, CreateSubpath: at.Subpath != "" && !at.IsFile, NoCopy: true,
	}}
	return m
}

func dataVolumeSpec(p *project, v *projectvolume.Volume) *clusterpb.VolumeSpec {
	return &clusterpb.VolumeSpec{Name: v.Name, Labels: map[string]string{stack.Label: p.name, projectvolume.Label: v.Path}}
}

// declareDataVolumes adds the volumes of the data paths to those that the files declare. A declaration with the same
// name supplies the volume's settings.
func declareDataVolumes(p *project, volumes []*clusterpb.DeclaredVolume) []*clusterpb.DeclaredVolume {
	byPath := func(a, b *projectvolume.Volume) int { return strings.Compare(a.Path, b.Path) }
	for _, root := range slices.SortedFunc(maps.Values(p.dataVolumes), byPath) {
		i := slices.IndexFunc(volumes, func(d *clusterpb.DeclaredVolume) bool { return d.GetSpec().GetName() == root.Name })
		if i < 0 {
			i, volumes = len(volumes), append(volumes, &clusterpb.DeclaredVolume{Spec: dataVolumeSpec(p, root)})
		}
		declared := volumes[i]
		declared.Spec.Labels[projectvolume.Label] = root.Path
		if declared.GetPolicy() == nil {
			declared.Policy = &clusterpb.VolumePolicy{}
		}
		declared.Policy.Scope = max(declared.GetPolicy().GetScope(), clusterpb.VolumePolicy_SCOPE_SINGLE)

		v := p.layout.Describe(root)
		v.Inferred = p.isInferred(v.Path)
		if p.deploy != nil {
			p.deploy.Volumes = append(p.deploy.Volumes, v)
		} else if v.Content != projectvolume.Nothing {
			p.declarations["volume "+v.Name].Errorf(`%s has data, which only "muster stack deploy" can import; add :ro, or use a named volume`, projectvolume.Display(v.Path))
		}
	}
	return volumes
}
