package service

import (
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/admit/probe"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// Warnings returns the warnings for a service that was written to st. The "before" argument is the service's previous
// version, or nil if the service is new.
func Warnings(st *state.State, before, svc *clusterpb.Service) []string {
	return admit.Written(st, before, svc).Warnings(admit.Command, admit.GuardsOff)
}

// StrandedDependents returns a warning for each service that depends on a removed service.
func StrandedDependents(st *state.State, removed string) []string {
	return admit.StrandedDependents(st, &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Name: removed}})
}

// ExposedAliases returns a warning for each alias of a removed service that now resolves to another owner's service.
func ExposedAliases(st *state.State, removed *clusterpb.Service) []string {
	return admit.ExposedAliases(st, removed)
}

type (
	// ListenerCheck finds host processes whose traffic a newly published port would intercept.
	ListenerCheck = probe.ListenerCheck
	// NewPort is a port that a write publishes.
	NewPort = probe.NewPort
)

// NewPorts returns the ports that svc newly publishes. The "before" argument may be nil.
func NewPorts(before, svc *clusterpb.Service) []NewPort { return probe.NewPorts(before, svc) }

// FindingCheck describes the findings that will break services.
type FindingCheck func(st *state.State, services ...*clusterpb.Service) []string

// Warnings runs the check. A nil check finds nothing.
func (c FindingCheck) Warnings(st *state.State, services ...*clusterpb.Service) []string {
	if c == nil || len(services) == 0 {
		return nil
	}
	return c(st, services...)
}
