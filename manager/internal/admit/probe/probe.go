// Package probe completes the warnings of package admit with the checks that query nodes or need the scheduler.
package probe

import (
	"context"
	"slices"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/admit"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/raftstore/state"
)

// Finding is the code of a warning about a problem of the cluster.
const Finding = "finding"

// Checks are the checks of one interface.
type Checks struct {
	Listeners ListenerCheck
	// Findings describes the problems of the cluster that will break services.
	Findings func(st *state.State, services ...*clusterpb.Service) []string
}

// Warnings returns the warnings about the ports that a write publishes, and about the services that it declares, even
// if they are unchanged. st is the state after the write.
func (c Checks) Warnings(ctx context.Context, st *state.State, written []admit.Service, declared ...*clusterpb.Service) []*controlpb.Warning {
	var ports []NewPort
	for _, s := range written {
		ports = append(ports, NewPorts(s.Old, s.New)...)
	}
	return slices.Concat(
		warning.Coded("port-in-use", c.Listeners.Warnings(ctx, st, ports)),
		warning.Coded("container-volume", volume.ContainerWarnings(ctx, st, c.Listeners.Node, declared...)),
		warning.Coded(Finding, c.Findings(st, declared...)),
	)
}
