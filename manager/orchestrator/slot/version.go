package slot

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
)

// Dates determines which tasks of a service are out of date. It compares each spec only once for
// all tasks created from it.
type Dates struct {
	svc   *clusterpb.Service
	nodes Nodes
	known map[uint64]difference // by spec_version
}

type difference int

const (
	same difference = iota
	placementOnly
	different
)

// NewDates returns a Dates that compares with the service's current spec.
func NewDates(svc *clusterpb.Service, nodes Nodes) *Dates {
	return &Dates{svc: svc, nodes: nodes, known: make(map[uint64]difference)}
}

// OutOfDate reports whether the task differs from its service's current spec.
//
// A task of an older spec_version with the same content is up to date, so a rollback does not touch
// tasks that were never changed. A task that differs only in placement is up to date while its node
// still fits and has no taint that would evict it. A canary is up to date only in its own rollout.
func (d *Dates) OutOfDate(t *clusterpb.Task) bool {
	if t.GetSpecVersion() == d.svc.GetSpecVersion() {
		return false
	}
	// Tasks of one spec_version may have different revisions of its secrets and configs.
	if t.GetCanary() || !file.Same(t.GetFiles(), d.svc.GetFiles()) {
		return true
	}
	diff, ok := d.known[t.GetSpecVersion()]
	if !ok {
		diff = compare(t, d.svc)
		d.known[t.GetSpecVersion()] = diff
	}
	switch diff {
	case same:
		return false
	case different:
		return true
	case placementOnly:
	}
	n, ok := d.nodes(t.GetNodeId())
	asked := d.svc.GetSpec().GetTask().GetPlacement()
	return !ok || !Fits(asked, d.svc.GetImages(), n) || len(evictingTaints(n, asked)) > 0
}

func compare(t *clusterpb.Task, svc *clusterpb.Service) difference {
	have, want := t.GetSpec(), svc.GetSpec().GetTask()
	switch {
	case t.GetRestarts() != svc.GetRestarts(), !spec.SamePorts(t.GetPorts(), svc.GetPorts()):
		return different
	case spec.SameTask(have, want, t.GetImages(), svc.GetImages()):
		return same
	case spec.SameButPlacement(have, want, t.GetImages(), svc.GetImages()):
		return placementOnly
	}
	return different
}

// HostPorts reports whether one of the ports is bound on the node itself.
func HostPorts(ports []*clusterpb.Port) bool { return slices.ContainsFunc(ports, port.IsFixedOnHost) }
