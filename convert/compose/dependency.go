package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/spec"
)

var conditions = map[string]clusterpb.Dependency_Condition{
	"service_started":                dependency.Started,
	"service_healthy":                dependency.Healthy,
	"service_completed_successfully": dependency.Completed,
}

func conditionOf(entry value) clusterpb.Dependency_Condition {
	return get(entry.Get("condition"), flags.OneOf(slices.Sorted(maps.Keys(conditions)), conditions))
}

// recordAwaited records the dependencies of service v that must complete before v starts. Those services become
// jobs.
func recordAwaited(p *project, v value) {
	for _, entry := range v.Get("depends_on").Entries() {
		if conditionOf(entry) == dependency.Completed {
			p.awaited[entry.Key()] = true
		}
	}
}

func readDependencies(p *project, v value) []*clusterpb.Dependency {
	byName := make(map[string]*clusterpb.Dependency)
	add := func(key string, condition clusterpb.Dependency_Condition) {
		name := p.serviceName(key)
		byName[name] = &clusterpb.Dependency{Service: name, Condition: condition}
	}
	addMember := func(ref value, key string, condition clusterpb.Dependency_Condition, required bool) {
		if _, ok := p.workloads[key]; ok {
			add(key, condition)
		} else if required {
			ref.Errorf("there is no service %q: add it, or activate its profile with --profile", key)
		}
	}
	for _, link := range v.Get("links").Items() {
		key, _, _ := strings.Cut(link.Text(), ":")
		addMember(link, key, dependency.Started, true)
	}
	for _, link := range v.Get("external_links").Items() {
		if name, alias, _ := strings.Cut(link.Text(), ":"); alias != "" && alias != name {
			link.Errorf("not supported: the alias %s would not resolve; add it to the aliases of %s", alias, name)
		}
	}
	for _, entry := range v.Get("depends_on").Entries() {
		addMember(entry, entry.Key(), conditionOf(entry), get(entry.Get("required"), flags.Bool))
	}
	for _, item := range v.Get(extension, "depends_on").Items() {
		d := get(item, flags.Dependency)
		add(d.GetService(), d.GetCondition())
	}
	return sortedValues(byName)
}

// resolveServiceReferences performs the steps that need all services: it adds aliases to the services
// that v links to, and rejects dependencies that can never be met.
func resolveServiceReferences(p *project, v value, byName map[string]*clusterpb.ServiceSpec) {
	s := byName[p.serviceName(v.Key())]
	for _, link := range v.Get("links").Items() {
		key, alias, _ := strings.Cut(link.Text(), ":")
		if target := byName[p.serviceName(key)]; target != nil {
			addLink(link, s, target, alias)
		}
	}
	for _, entry := range v.Get("depends_on").Entries() {
		if other := byName[p.serviceName(entry.Key())]; other != nil && conditionOf(entry) == dependency.Completed && !spec.IsJob(other) {
			entry.Errorf("a %[1]s service never completes: set its deploy.mode to %[1]s-job", spec.Mode(other))
		}
	}
	cycle := dependency.Cycle(s, func(name string) (*clusterpb.Service, bool) {
		return &clusterpb.Service{Spec: byName[name]}, byName[name] != nil
	})
	if len(cycle) > 0 && slices.Min(cycle) == s.GetName() {
		v.Get("depends_on").Errorf("the services would wait for each other: %s", strings.Join(cycle, " -> "))
	}
}

func addLink(link value, from, to *clusterpb.ServiceSpec, alias string) {
	wasValid, shared := spec.ValidateService(to) == nil, false
	for _, theirs := range to.GetTask().GetNetworks() {
		for _, ours := range from.GetTask().GetNetworks() {
			if ours.GetNetwork() == theirs.GetNetwork() {
				shared = true
				addAlias(theirs, alias)
			}
		}
	}
	if !shared {
		link.Warnf("the name does not resolve, because the services have no network in common; attach both to the same network")
	} else if wasValid {
		check(link, spec.ValidateService(to))
	}
}
