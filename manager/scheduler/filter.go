package scheduler

import (
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// reason is a format string for why a node cannot take a task. %s is replaced by the nodes.
type reason string

const (
	notReady     reason = "%s not available for new tasks"
	noCPU        reason = "insufficient cpu on %s"
	noMemory     reason = "insufficient memory on %s"
	tainted      reason = "taints that are not tolerated on %s"
	notMatching  reason = "scheduling constraints not satisfied on %s"
	notSelected  reason = "node selectors not matched on %s"
	noNeighbor   reason = "task affinity not satisfied on %s"
	badNeighbor  reason = "task anti-affinity not satisfied on %s"
	badPlatform  reason = "unsupported platform on %s"
	noDevice     reason = "missing devices on %s"
	badTopology  reason = "topology of a volume not satisfied on %s"
	staleCopy    reason = "superseded copy of a volume on %s"
	portInUse    reason = "host-mode port already in use on %s"
	tooMany      reason = "max replicas per node reached on %s"
	badCondition reason = "constraints that cannot be read on %s"
)

// filter returns the reason why a node cannot take a task of the group, or "".
type filter func(g *group, h *host) reason

// filters returns all filters, in Swarm's order.
func filters() []filter {
	return []filter{ready, cpu, memory, generic, constraints, selectors, taints, platform, hasDevices, topology, currentData, hostPorts, maxPerNode, neighbors}
}

// rejectionReason runs all filters and returns the first rejection.
func (g *group) rejectionReason(h *host) reason { return g.first(h, filters()...) }

// capacityShortfall runs the filters whose result changes as tasks are placed.
func (g *group) capacityShortfall(h *host) reason {
	return g.first(h, cpu, memory, generic, hostPorts, maxPerNode, neighbors)
}

// staticMismatch runs the filters whose result does not change as tasks are placed.
func (g *group) staticMismatch(h *host) reason {
	return g.first(h, ready, suitable)
}

// suitable checks that the node meets the task's static requirements, regardless of the node's
// state.
func suitable(g *group, h *host) reason {
	return g.first(h, constraints, selectors, taints, platform, hasDevices, topology, currentData)
}

func (g *group) first(h *host, filters ...filter) reason {
	for _, f := range filters {
		if cause := f(g, h); cause != "" {
			return cause
		}
	}
	return ""
}

// ready checks that the node is connected and accepts new tasks.
func ready(g *group, h *host) reason {
	if !lifecycle.Well(h.node) || !kubepod.Admits(h.node, g.spec, g.global || g.resumes) {
		return notReady
	}
	return ""
}

// cpu checks that the task's CPU reservation fits.
func cpu(g *group, h *host) reason {
	if want := pod.Reservations(g.spec).GetNanoCpus(); want > 0 && want > h.cpus {
		return noCPU
	}
	return ""
}

// memory checks that the task's memory reservation fits.
func memory(g *group, h *host) reason {
	if want := pod.Reservations(g.spec).GetMemoryBytes(); want > 0 && want > h.memory {
		return noMemory
	}
	return ""
}

// generic checks that the task's generic resource reservations fit.
func generic(g *group, h *host) reason {
	if shortfall := h.inventory.Lacks(pod.Reservations(g.spec).GetGeneric()); len(shortfall) > 0 {
		return insufficient(shortfall[0].GetKind())
	}
	return ""
}

// insufficient returns the reason for an insufficient generic resource. A kind cannot contain format
// directives (see proto/resource).
func insufficient(kind string) reason { return reason("insufficient " + kind + " on %s") }

// constraints checks that the node satisfies all placement constraints.
func constraints(g *group, h *host) reason {
	if g.broken != nil {
		return badCondition
	}
	if !constraint.MatchAll(g.constraints, h.node) {
		return notMatching
	}
	return ""
}

// selectors checks that the node matches one of the node selectors.
func selectors(g *group, h *host) reason {
	if !g.resumes && !constraint.Selected(g.spec.GetPlacement(), h.node) {
		return notSelected
	}
	return ""
}

// neighbors checks the required task affinities.
func neighbors(g *group, h *host) reason {
	if g.resumes || rehearsal.StandsIn(h.node) {
		return ""
	}
	cause, _ := g.neighborhood.check(h.node)
	return cause
}

// taints checks that the service tolerates all of the node's taints.
func taints(g *group, h *host) reason {
	if !g.resumes && len(constraint.Repelling(h.taints, g.tolerated)) > 0 {
		return tainted
	}
	return ""
}

// platform checks that the images exist for the node's platform.
func platform(g *group, h *host) reason {
	if !slot.RunsOn(g.images, h.node) {
		return badPlatform
	}
	return ""
}

// hasDevices checks that the node has the devices that the task requests.
func hasDevices(g *group, h *host) reason {
	if len(device.Missing(g.spec, h.node)) > 0 {
		return noDevice
	}
	return ""
}

// hostPorts checks that the task's host ports are free on the node.
func hostPorts(g *group, h *host) reason {
	for _, p := range g.ports {
		if h.ports[p] > 0 {
			return portInUse
		}
	}
	return ""
}

// maxPerNode enforces the service's maximum number of replicas per node.
func maxPerNode(g *group, h *host) reason {
	if g.maxPerNode > 0 && g.copies[h] >= g.maxPerNode && !rehearsal.StandsIn(h.node) {
		return tooMany
	}
	return ""
}
