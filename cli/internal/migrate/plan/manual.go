package plan

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/internal/host/enginesocket"
)

func (p planner) binds() (steps []Step) {
	for _, source := range p.used(Bind) {
		s, advice := Step{Object: Object{Bind, source}}, "provide the path on muster's node"
		if path.Base(source) == "docker.sock" {
			advice = "mount " + enginesocket.Default + " instead"
		}
		steps = append(steps, s.with(Manual, "used by %s: %s", p.usersOf(s.Object), advice))
	}
	return steps
}

// networks lists the networks that no selected stack or project creates, and those that muster does not support.
func (p planner) networks() (steps []Step) {
	for _, n := range p.src.Networks {
		s := Step{Object: Object{Network, n.Name}}
		switch {
		case len(p.users[s.Object]) == 0, n.Ingress, slices.Contains([]string{"bridge", "host", "none"}, n.Name), p.dst.Networks[n.Name]:
		case n.Driver != "bridge" && n.Driver != "overlay":
			steps = append(steps, s.with(Manual, "muster has no driver %s: publish ports, or use the host's network", n.Driver))
		case ownerOf(n.Labels) == "" || !p.owners[ownerOf(n.Labels)]:
			steps = append(steps, s.with(Manual, `external %s network of %s: use "muster network create"`, n.Driver, p.usersOf(s.Object)))
		}
	}
	return steps
}

// otherNodes lists the other nodes with a selected service's task. Only a node's own daemon reports its anonymous volumes.
func (p planner) otherNodes() (steps []Step) {
	services := make(map[string][]string)
	for _, t := range lastRuns(p.src.Tasks, func(t swarm.Task) bool { return p.services[t.ServiceID] != "" }) {
		services[t.NodeID] = append(services[t.NodeID], p.services[t.ServiceID])
	}
	for _, n := range p.src.Nodes {
		if s := (Step{Object: Object{Node, n.Description.Hostname}}); n.ID != p.src.Info.Swarm.NodeID && len(services[n.ID]) > 0 {
			steps = append(steps, s.with(Manual, "has containers of %s: use --plan there to find anonymous volumes, which scaling down deletes", list(services[n.ID])))
		}
	}
	return steps
}

// nodes lists the hostnames, IDs and labels that the placement of the selected services refers to.
func (p planner) nodes() (steps []Step) {
	rules := p.used(Node)
	mentioned := func(attribute, value string) bool {
		return slices.ContainsFunc(rules, func(rule string) bool {
			key, operand, _ := strings.Cut(strings.Replace(rule, "!=", "==", 1), "==")
			return strings.EqualFold(strings.TrimSpace(key), attribute) && (value == "" || strings.EqualFold(strings.TrimSpace(operand), value))
		})
	}
	for _, n := range p.src.Nodes {
		attributes := make(map[string]string)
		for prefix, labels := range map[string]map[string]string{"node.labels.": n.Spec.Labels, "engine.labels.": n.Description.Engine.Labels} {
			for key, value := range labels {
				if mentioned(prefix+key, "") {
					attributes[prefix+key] = value
				}
			}
		}
		for key, value := range map[string]string{"node.id": n.ID, "node.hostname": n.Description.Hostname} {
			if mentioned(key, value) {
				attributes[key] = value
			}
		}
		var pairs []string
		for _, key := range slices.Sorted(maps.Keys(attributes)) {
			pairs = append(pairs, key+"="+attributes[key])
		}
		if len(pairs) > 0 {
			steps = append(steps, Step{Object: Object{Node, n.Description.Hostname}}.with(Manual, "placement rules depend on %s", strings.Join(pairs, ", ")))
		}
	}
	return steps
}
