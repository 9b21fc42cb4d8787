package admit

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// guardWarnings warns if a write starts an update without a guard that would apply to it.
func guardWarnings(r Result, s Service) []Objection {
	st, svc := r.After, s.New
	if !s.replacesTasks() || rollout.IsRollback(svc.GetUpdate().GetState()) {
		return nil
	}
	u := svc.GetSpec().GetUpdate()
	switchOfPorts := warning.TrafficCheck
	if u != nil && u.CheckPorts != nil {
		switchOfPorts = warning.PortCheck
	}
	var checks []string
	var switches []warning.Field
	if !listening.IsChecked(svc.GetSpec()) && (hasRoutes(st, svc) || hasPorts(st, svc)) {
		checks, switches = append(checks, "the port check"), append(switches, switchOfPorts)
	}
	if u.GetIgnoreTraffic() && hasRoutes(st, svc) {
		checks, switches = append(checks, "the traffic check"), append(switches, warning.TrafficCheck)
	}
	if len(checks) == 0 {
		return nil
	}
	name := svc.GetSpec().GetName()
	text := warning.Textf("service %s is updated without %s; to check later updates, ", name, strings.Join(checks, " and "))
	return []Objection{{Field: switches[0], Text: append(text, r.origin.turnOn(name, slices.Compact(switches))...)}}
}

// turnOn returns the instruction that turns on a service's switches.
func (o Origin) turnOn(service string, switches []warning.Field) warning.Text {
	var names []string // of the flags and the annotations
	for _, f := range switches {
		names = append(names, strings.TrimPrefix(f.Flag(), "--"))
	}
	switch o {
	case Command: // a complete command, because Docker's clients cannot change the settings
		return warning.Textf(`run "muster service update --%s=true %s"`, strings.Join(names, "=true --"), service)
	case Kubernetes: // an older Kubernetes API passes the text on
		const prefix = "muster.kubernetes.io/"
		return warning.Textf(`set the annotation %s%s to "true"`, prefix, strings.Join(names, " and "+prefix))
	default:
		return warning.Textf("set ").With(strings.Repeat("{} and ", len(switches)-1)+"{} to true", switches...)
	}
}

func hasRoutes(st *state.State, svc *clusterpb.Service) bool {
	return len(svc.GetSpec().GetRoutes()) > 0 || len(routetraffic.Routes(st, svc)) > 0
}

// hasPorts reports whether a service publishes a TCP port, or a balancer sends it connections.
func hasPorts(st *state.State, svc *clusterpb.Service) bool {
	s := svc.GetSpec()
	for b := range state.StackBalancers(st, stack.Of(s)) {
		if len(b.GetSpec().GetPorts()) > 0 && spec.BalancerSelects(b.GetSpec(), s, &clusterpb.Task{Spec: s.GetTask()}) {
			return true
		}
	}
	return slices.ContainsFunc(s.GetPorts(), func(p *clusterpb.Port) bool { return port.IsTCP(p) })
}

func pausedWarnings(_ Result, s Service) []string {
	if !s.New.GetPausedToZero() {
		return nil
	}
	return []string{"service " + s.New.GetSpec().GetName() + " is paused, and runs no task until it is resumed"}
}
