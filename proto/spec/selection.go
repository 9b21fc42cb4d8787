package spec

import (
	"slices"

	"github.com/muster/muster/internal/kube/selector"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/template"
)

// taskLabel returns a single label, with the value that [TaskLabels] would return for a nil node. Selectors read
// only a few labels from each of many tasks, so taskLabel avoids building the complete map.
func taskLabel(s *clusterpb.ServiceSpec, t *clusterpb.Task, key string) (string, bool) {
	if value, ok := s.GetTaskLabels()[key]; ok {
		return value, true
	}
	if edited := t.GetMetadata(); edited != nil {
		value, ok := edited.GetLabels()[key]
		return value, ok
	}
	value, ok := t.GetSpec().GetLabels()[key]
	if !template.Has(value) {
		return value, ok
	}
	value, err := template.New(valuesOf(t, template.Node{})).Expand(value)
	return value, err == nil
}

// Selects reports whether a selector selects a task of service s. A nil selector selects no task. s is nil if the
// service was removed. Its tasks then belong to no stack.
func Selects(by *clusterpb.TaskSelector, s *clusterpb.ServiceSpec, t *clusterpb.Task) bool {
	return by != nil && (by.GetStack() == "" || by.GetStack() == stack.Of(s)) && hasLabels(by.GetLabels(), s, t)
}

// BalancerSelects reports whether a balancer selects a task of service s, regardless of the task's state.
func BalancerSelects(b *clusterpb.BalancerSpec, s *clusterpb.ServiceSpec, t *clusterpb.Task) bool {
	return b.GetSelector() != nil && b.GetStack() == stack.Of(s) && hasLabels(b.GetSelector(), s, t)
}

func hasLabels(by *clusterpb.Selector, s *clusterpb.ServiceSpec, t *clusterpb.Task) bool {
	return selector.MatchesFunc(by, func(key string) (string, bool) { return taskLabel(s, t, key) })
}

// BalancerTarget returns the port of a task to which a balancer's port is translated. It returns 0 if the target is a
// name that the task does not define for that protocol. A task in the host's network must also declare a numbered
// target, because the balancer could otherwise expose any port of the node.
func BalancerTarget(p *clusterpb.BalancerPort, t *clusterpb.TaskSpec) uint32 {
	if p.GetTarget() != 0 && network.Instead(t) != network.Host {
		return p.GetTarget()
	}
	for _, declared := range slices.Concat(t.GetNamedPorts(), t.GetUnnamedPorts()) {
		matches := declared.GetPort() == p.GetTarget() || p.GetTarget() == 0 && declared.GetName() == p.GetTargetName()
		if matches && port.Protocol(declared) == port.Protocol(p) {
			return declared.GetPort()
		}
	}
	return 0
}
