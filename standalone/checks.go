package standalone

import (
	"context"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/standalone/internal/bridge"
	"github.com/muster/muster/standalone/internal/engine"
	"github.com/muster/muster/worker/trouble"
)

// StorageChecks returns the checks that report damaged records of containers and networks. They do no I/O.
func (h *Host) StorageChecks() []trouble.Check {
	return []trouble.Check{
		{Name: "standalone containers", Look: func(context.Context) error { return engine.Damage(h.engine) }, Warning: true},
		{Name: "bridge networks", Look: func(context.Context) error { return bridge.Damage(h.bridges) }, Warning: true},
	}
}

// CheckFirewall returns an [*ingress.Finding] if a host firewall drops the traffic of running containers. It is meant
// for polling: it sends test packets only after a firewall or the set of bridges has changed.
func (h *Host) CheckFirewall(ctx context.Context) error { return h.bridges.Prober.Obstructed(ctx) }

// BridgesInUse reports whether a container runs in a bridge network with external access.
func (h *Host) BridgesInUse() bool { return h.bridges.Prober.InUse() }

// DiagnoseBridges sends test packets through the bridges that are in use. If there are none, it tests whether a new
// bridge would work.
func (h *Host) DiagnoseBridges() []ingress.Finding { return h.bridges.Prober.Diagnose() }
