package compose

import (
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/internal/hostpath"
	"github.com/muster/muster/convert/compose/internal/layout"
	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/host/enginesocket"
	"github.com/muster/muster/internal/volume/hostdata"
	projectvolume "github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

// absoluteSource is the source of binds that is absolute, or starts with "~".
type absoluteSource struct {
	hostpath.Source
	decision hostpath.Decision
	// path is the source's path in the layout.
	path string
	// binds are the mounts of the source.
	binds []value
}

// binds returns the binds of a workload and of its pre_start steps.
func binds(workload value) []value {
	return slices.DeleteFunc(containerItems(workload, "volumes"), func(v value) bool { return v.Get("type").Text() != "bind" })
}

// expand returns the clean absolute form of a path.
func (p *project) expand(written string) string { return layout.Path(p.Abs(written)) }

// absoluteOf returns the source of a mount, or nil if the mount is not an absolute bind that has been decided.
func (p *project) absoluteOf(mount value) *absoluteSource {
	source := mount.Get("source").Text()
	if p.bindHost || mount.Get("type").Text() != "bind" || source == "" || isRelative(source) {
		return nil
	}
	return p.absolute[p.expand(source)]
}

func (p *project) decisionOf(mount value) hostpath.Decision {
	if s := p.absoluteOf(mount); s != nil {
		return s.decision
	}
	return hostpath.Decision{}
}

// portablePath returns the form of a path that is the same on every client. original is its text before interpolation:
// only "~" or a variable makes a path depend on the client.
func (p *project) portablePath(written, original string) string {
	if isRelative(written) {
		return layout.Path(written)
	}
	below := func(dir string) (string, bool) {
		rest, err := filepath.Rel(dir, p.Abs(written))
		return filepath.ToSlash(rest), err == nil && filepath.IsLocal(rest) && filepath.Dir(dir) != dir
	}
	inHome, isInHome := below(p.Abs("~"))
	inProject, isInProject := below(p.Abs("."))
	hasVariable := strings.Contains(original, "$")
	namesHome := strings.HasPrefix(written, "~") || hasVariable && strings.Contains(original, "HOME")
	switch {
	case isInHome && (namesHome || hasVariable && !isInProject):
		return path.Join(projectvolume.Home, inHome)
	case isInProject && hasVariable:
		return inProject
	}
	return p.expand(written)
}

// queryHosts looks for the undecided absolute sources and the devices on the nodes.
func queryHosts(p *project) projectvolume.Hosts {
	var queried []string
	for _, s := range p.absolute {
		switch {
		case p.isUnlistedSocket(s):
			queried = append(queried, s.Host, enginesocket.Default)
		case s.Chosen == nil && path.IsAbs(s.Host):
			queried = append(queried, s.Host)
		}
	}
	for _, workload := range p.Workloads() {
		for _, v := range hostDevices(workload) {
			queried = append(queried, devicePath(v))
		}
	}
	slices.Sort(queried)
	return p.deploy.Hosts(p.name, slices.Compact(queried))
}

// addAbsoluteBinds collects the absolute sources. With --bind host, it collects only Docker's socket, for a warning.
func addAbsoluteBinds(p *project) {
	for _, workload := range p.Workloads() {
		for _, v := range binds(workload) {
			if !p.bindHost || enginesocket.IsDockerPath(path.Clean(v.Get("source").Text())) {
				addAbsoluteBind(p, workload, v)
			}
		}
	}
}

// isUnlistedSocket reports whether a source is Docker's socket, and no list of x-muster covers it.
func (p *project) isUnlistedSocket(s *absoluteSource) bool {
	return enginesocket.IsDockerPath(s.Host) && listedAction(p, s.Host) == nil
}

// keepAbsoluteBinds applies --bind host. Only Docker's socket still needs a decision, for its warning.
func keepAbsoluteBinds(p *project) {
	maps.DeleteFunc(p.absolute, func(_ string, s *absoluteSource) bool { return !p.isUnlistedSocket(s) })
	for _, s := range p.absolute {
		s.keep("--bind host")
	}
}

// keep makes a source a host path because of a setting that is not a list of x-muster.
func (s *absoluteSource) keep(setting string) {
	s.Chosen = new(hostpath.Keep)
	s.KeptBy = setting
}

// decideAbsoluteBinds decides for each absolute source whether it stays a path of the nodes.
func decideAbsoluteBinds(p *project, hosts projectvolume.Hosts) {
	var sources []*hostpath.Source
	for _, s := range sortedValues(p.absolute) {
		sources = append(sources, &s.Source)
	}
	for i, d := range hostpath.Decide(sources, hosts) {
		p.absolute[sources[i].Host].decision = d
	}
}

func constraintsOf(p *project, workload value) []constraint.Constraint {
	constraints, _ := constraint.ParseAll(readPlacement(p, workload).GetConstraints()) // validated with the service
	return constraints
}

func addAbsoluteBind(p *project, workload, v value) {
	written := v.Get("source").Text()
	if written == "" || isRelative(written) || template.Has(written) {
		return
	}
	host := p.expand(written)
	s := p.absolute[host]
	if s == nil {
		s = newAbsoluteSource(p, v)
		if !path.IsAbs(host) && !s.OfClient { // a drive of Windows, which the validation rejects
			return
		}
		p.absolute[host] = s
	}
	s.binds = append(s.binds, v)
	s.Mounts = append(s.Mounts, hostpath.Mount{
		Service: workload.Key(), ReadOnly: mountPoint(v).GetReadOnly(), Global: isGlobal(workload), Idle: isIdle(workload),
		Constraints: constraintsOf(p, workload),
	})
	switch create := v.Get("bind", "create_host_path"); {
	case !create.IsSet() || s.Chosen != nil:
	case get(create, flags.Bool):
		s.keep("bind.create_host_path")
	default:
		s.MustExist = true
	}
	addDeployedState(p, s, workload, mountPoint(v))
}

// isIdle reports whether a deploy starts no task of a workload.
func isIdle(workload value) bool {
	hasSchedule := workload.Get("triggers").IsSet() || workload.Get(extension, "job", "schedule").Text() != ""
	return hasSchedule || workload.Get("scale").Text() == "0" || workload.Get("deploy", "replicas").Text() == "0"
}

func newAbsoluteSource(p *project, v value) *absoluteSource {
	source := v.Get("source")
	s := &absoluteSource{path: p.portablePath(source.Text(), v.Template()+source.Template())}
	s.Host, s.Name = p.expand(source.Text()), projectvolume.Display(s.path)
	s.OfClient = s.path != s.Host
	s.Chosen = listedAction(p, s.Host)
	return s
}

// listedAction returns the action for the nearest entry of the x-muster lists that covers a path, or nil.
func listedAction(p *project, host string) (chosen *hostpath.Action) {
	nearest := ""
	for _, key := range pathLists {
		for _, written := range p.Root().Get(extension, key).Texts() {
			listed := p.expand(written)
			covers := listed == host || key != "upload" && hostdata.Within(host, listed)
			if !covers || len(listed) <= len(nearest) {
				continue
			}
			nearest, chosen = listed, new(hostpath.Convert)
			if key == "host" {
				*chosen = hostpath.Keep
			}
		}
	}
	return chosen
}

// addDeployedState adds the stack's current treatment of a source, and of one of its targets.
func addDeployedState(p *project, s *absoluteSource, workload value, at *clusterpb.Mount) {
	deployed := p.deploy.Deployed(p.name)
	for _, svc := range deployed.Objects.GetServices() {
		s.IsBound = s.IsBound || slices.ContainsFunc(pod.Mounts(svc.GetSpec().GetTask()), hostdata.Dir{Source: s.Host}.IsSourceOf)
	}
	own := p.deployedSpec(workload)
	if hostdata.Lists(own, hostdata.OmittedBindsLabel, at) {
		s.Substitute = hostpath.Omit
	}
	s.Replaces = cmp.Or(s.Replaces, s.describeStored(deployed, own.GetTask(), at.GetTarget()))
	if current := deployedBind(p, workload, at.GetTarget()); current != "" && path.Clean(current) != s.Host {
		suffix := strings.TrimSuffix(path.Join("/", strings.TrimPrefix(s.path, projectvolume.Home)), "/")
		s.Replaces = "the host path " + current
		switch {
		case enginesocket.IsDockerPath(s.Host) && current == enginesocket.Default:
			s.IsReplacedSocket = true
		case s.OfClient && strings.HasSuffix(current, suffix):
			s.Moved = current
		}
	}
	tree := deployedCopy(deployed, treeName(p.name, s.path))
	s.IsStored = layout.IsStored(p.name, s.path, deployed, tree)
	if tree != nil && !s.IsStored {
		s.Substitute = hostpath.Convert
	}
}

// describeStored names the volume or the files that a task has at a target, if the source would replace them with an empty
// directory. Otherwise it returns "".
func (s *absoluteSource) describeStored(deployed projectvolume.Deployed, task *clusterpb.TaskSpec, target string) string {
	for _, m := range pod.Mounts(task) {
		switch v := m.GetVolume().GetVolume(); {
		case m.GetTarget() != target:
		case projectvolume.IsMount(m):
			return "the volume for " + projectvolume.Display(projectvolume.PathOf(v))
		case v.GetName() != "":
			return "volume " + v.GetName()
		}
	}
	for _, c := range task.GetContainers() {
		for _, ref := range c.GetFiles() {
			if ref.GetTarget() == target && projectvolume.IsOutside(s.path) && layout.HasContent(deployedCopy(deployed, ref.GetName())) {
				return "the config " + ref.GetName()
			}
		}
	}
	return ""
}

// reportAbsoluteBinds reports each decision once. An error lists all mounts that it applies to.
func reportAbsoluteBinds(p *project) {
	rejected := make(map[string][]value)
	for _, s := range sortedValues(p.absolute) {
		switch d := s.decision; {
		case d.Action == hostpath.Reject:
			rejected[d.Message] = append(rejected[d.Message], s.binds...)
		case d.Message != "":
			s.binds[0].Warnf("%s", d.Message)
		}
	}
	for message, mounts := range rejected {
		rejectTogether(mounts, message)
	}
}

// rejectTogether records one error at the first of some values, with the lines of the others.
func rejectTogether(values []value, message string) {
	slices.SortStableFunc(values, model.Value.Compare)
	var lines []string
	for _, v := range values {
		lines = append(lines, v.Where())
	}
	if others := slices.Compact(lines)[1:]; len(others) > 0 {
		message += " (also at " + strings.Join(others, ", ") + ")"
	}
	values[0].Errorf("%s", message)
}

// labelOmittedBinds sets [hostdata.OmittedBindsLabel].
func labelOmittedBinds(p *project, s *clusterpb.ServiceSpec, workload value) {
	var targets []string
	for _, v := range binds(workload) {
		if p.decisionOf(v).Action == hostpath.Omit {
			targets = append(targets, mountPoint(v).GetTarget())
		}
	}
	if len(targets) > 0 {
		s.Labels[hostdata.OmittedBindsLabel] = strings.Join(targets, ",")
	}
}

// isInferred reports whether a volume replaces an absolute source because no node has it.
func (p *project) isInferred(volumePath string) bool {
	return slices.ContainsFunc(sortedValues(p.absolute), func(s *absoluteSource) bool { return s.path == volumePath && s.decision.Inferred })
}
