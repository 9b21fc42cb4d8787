package scheduler

import (
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// reason is why a node cannot take a task, as a text with the nodes for %s.
type reason string

const (
	notReady     reason = "%s not available for new tasks"
	noCPU        reason = "insufficient cpu on %s"
	noMemory     reason = "insufficient memory on %s"
	tainted      reason = "taints that are not tolerated on %s"
	notMatching  reason = "scheduling constraints not satisfied on %s"
	badPlatform  reason = "unsupported platform on %s"
	noDevice     reason = "missing devices on %s"
	badTopology  reason = "topology of a volume not satisfied on %s"
	staleCopy    reason = "superseded copy of a volume on %s"
	portInUse    reason = "host-mode port already in use on %s"
	tooMany      reason = "max replicas per node reached on %s"
	badCondition reason = "constraints that cannot be read on %s"
)

// filter tells why a node cannot take a task of the group, or "".
type filter func(g *group, h *host) reason

// filters returns all of them, in Swarm's order.
func filters() []filter {
	return []filter{ready, cpu, memory, generic, constraints, taints, platform, hasDevices, topology, currentData, hostPorts, maxPerNode}
}

// refuses runs all filters; the first that refuses counts.
func (g *group) refuses(h *host) reason { return g.first(h, filters()...) }

// lacks runs the filters whose answer changes as tasks are placed.
func (g *group) lacks(h *host) reason { return g.first(h, cpu, memory, generic, hostPorts, maxPerNode) }

// mismatches runs the others.
func (g *group) mismatches(h *host) reason {
	return g.first(h, ready, suitable)
}

// suitable: the node is of the kind that the task needs, whatever state it is in.
func suitable(g *group, h *host) reason {
	return g.first(h, constraints, taints, platform, hasDevices, topology, currentData)
}

func (g *group) first(h *host, filters ...filter) reason {
	for _, f := range filters {
		if why := f(g, h); why != "" {
			return why
		}
	}
	return ""
}

// ready: the node is connected and takes new tasks.
func ready(_ *group, h *host) reason {
	if !lifecycle.TakesTasks(h.node) {
		return notReady
	}
	return ""
}

// cpu: the cores that the task reserves are free.
func cpu(g *group, h *host) reason {
	if want := pod.Reservations(g.spec).GetNanoCpus(); want > 0 && want > h.cpus {
		return noCPU
	}
	return ""
}

// memory: what the task reserves is free.
func memory(g *group, h *host) reason {
	if want := pod.Reservations(g.spec).GetMemoryBytes(); want > 0 && want > h.memory {
		return noMemory
	}
	return ""
}

// generic: the generic resources that the task reserves are free.
func generic(g *group, h *host) reason {
	if lacks := h.stock.Lacks(pod.Reservations(g.spec).GetGeneric()); len(lacks) > 0 {
		return lacking(lacks[0].GetKind())
	}
	return ""
}

// lacking is the reason that there is too little of a generic resource. Its kind has
// no character that a format would mind (proto/resource).
func lacking(kind string) reason { return reason("insufficient " + kind + " on %s") }

// constraints: all of them hold.
func constraints(g *group, h *host) reason {
	if g.broken != nil {
		return badCondition
	}
	if !constraint.MatchAll(g.constraints, h.node) {
		return notMatching
	}
	return ""
}

// taints: the service tolerates all that the node has.
func taints(g *group, h *host) reason {
	if len(constraint.Repelling(h.taints, g.tolerated)) > 0 {
		return tainted
	}
	return ""
}

// platform: the images exist for the node.
func platform(g *group, h *host) reason {
	if !slot.RunsOn(g.images, h.node) {
		return badPlatform
	}
	return ""
}

// hasDevices: the node has those that the task names.
func hasDevices(g *group, h *host) reason {
	if len(device.Missing(g.spec, h.node)) > 0 {
		return noDevice
	}
	return ""
}

// hostPorts: no task there has a port that this one binds on the node.
func hostPorts(g *group, h *host) reason {
	for _, p := range g.ports {
		if h.ports[p] > 0 {
			return portInUse
		}
	}
	return ""
}

// maxPerNode: the service's cap on copies.
func maxPerNode(g *group, h *host) reason {
	if g.maxPerNode > 0 && g.copies[h] >= g.maxPerNode {
		return tooMany
	}
	return ""
}
