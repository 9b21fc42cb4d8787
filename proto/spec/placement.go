package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/internal/kube/selector"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/template"
)

const (
	// maxSelectors limits each of a placement's lists of selectors. The scheduler evaluates them for every node or task.
	maxSelectors  = 64
	maxPreference = 100
	// maxTaskLabelKey leaves room for a Kubernetes label key, which has up to 317 bytes, and a prefix.
	maxTaskLabelKey = 384
)

// validateIdentity validates the labels, named ports and subdomain by which selectors and balancers find a task.
func validateIdentity(s *clusterpb.ServiceSpec) error {
	t := s.GetTask()
	keys := slices.Concat(slices.Sorted(maps.Keys(t.GetLabels())), slices.Sorted(maps.Keys(s.GetTaskLabels())))
	if err := validatePattern("task label", labelKey, maxTaskLabelKey, `1 to 384 bytes without spaces and "=" for its name`, keys...); err != nil {
		return err
	}
	e := template.New(valuesOf(example(s)))
	for _, key := range keys {
		if _, err := e.Expand(t.GetLabels()[key]); err != nil {
			return fmt.Errorf("task label %s: %w", key, err)
		}
	}
	for _, p := range t.GetNamedPorts() {
		if err := validateName("port name", p.GetName()); err != nil {
			return err
		}
		if p.GetPort() < 1 || p.GetPort() > port.Max {
			return invalid("port %s has the number %d: use 1 to 65535", p.GetName(), p.GetPort())
		}
	}
	if t.GetSubdomain() == "" {
		return nil
	}
	return validateName("subdomain", t.GetSubdomain())
}

// validateSelectors validates the node selectors, node preferences and task affinities of a placement.
func validateSelectors(p *clusterpb.Placement) (err error) {
	if n := max(len(p.GetNodeSelectors()), len(p.GetPreferredNodes()), len(p.GetTaskAffinities())); n > maxSelectors {
		return invalid("%d node selectors, node preferences or task affinities: at most %d of each", n, maxSelectors)
	}
	for _, s := range p.GetNodeSelectors() {
		err = cmp.Or(err, validateNodeSelector(s))
	}
	for _, w := range p.GetPreferredNodes() {
		if w.GetWeight() < 1 || w.GetWeight() > maxPreference {
			return invalid("node preference with weight %d: use 1 to %d", w.GetWeight(), maxPreference)
		}
		err = cmp.Or(err, validateNodeSelector(w.GetSelector()))
	}
	for _, a := range p.GetTaskAffinities() {
		if a.GetWeight() > maxPreference {
			return invalid("task affinity with weight %d: use 1 to %d, or 0 for a requirement", a.GetWeight(), maxPreference)
		}
		err = cmp.Or(err, constraint.CheckKey(a.GetTopology()), selector.Validate(a.GetTasks().GetLabels()))
	}
	return err
}

func validateNodeSelector(s *clusterpb.Selector) error {
	for _, r := range s.GetRequirements() {
		if err := constraint.CheckKey(r.GetKey()); err != nil {
			return err
		}
	}
	return selector.Validate(s)
}
