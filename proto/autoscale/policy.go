// Package autoscale contains the pure rules for autoscaled services that several components share:
// policy validation, defaults, and when a connection starts a replica. manager/autoscale computes
// the replica count for a load.
package autoscale

import (
	"cmp"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
)

// The defaults are those of Kubernetes' HorizontalPodAutoscaler.
const (
	DefaultInterval   = 15 * time.Second
	DefaultDownWindow = 5 * time.Minute
)

// The names of measurements.
const (
	CPU         = "cpu"
	Memory      = "memory"
	Connections = "connections"
	Metric      = "metric"
)

// Policy returns the policy of a service, or nil if it is not autoscaled.
func Policy(svc *clusterpb.Service) *clusterpb.AutoscalePolicy { return svc.GetAutoscale().GetPolicy() }

// Interval is the time between measurements.
func Interval(p *clusterpb.AutoscalePolicy) time.Duration {
	return cmp.Or(p.GetInterval().AsDuration(), DefaultInterval)
}

// DownWindow returns the scale-down window. The service is scaled down only if every measurement in that window
// recommended fewer replicas.
func DownWindow(p *clusterpb.AutoscalePolicy) time.Duration {
	if p.GetDownWindow() == nil {
		return DefaultDownWindow
	}
	return p.GetDownWindow().AsDuration()
}

// Clamp brings a number of replicas within the policy's bounds.
func Clamp(p *clusterpb.AutoscalePolicy, replicas uint32) uint32 {
	return min(max(replicas, p.GetMin()), p.GetMax())
}

// OnDemand reports whether nodes hold connections open, instead of rejecting them, while no task of the
// service accepts connections.
func OnDemand(svc *clusterpb.Service) bool {
	p := Policy(svc)
	return p != nil && p.GetMin() == 0 && !svc.GetPausedToZero() && hasStableAddress(svc.GetSpec())
}

// Asleep reports whether the service is scaled to zero and starts a replica on the next connection.
func Asleep(svc *clusterpb.Service) bool { return OnDemand(svc) && spec.Replicas(svc.GetSpec()) == 0 }

// hasStableAddress reports whether clients have an address to connect to while the service has no
// task: a routing mesh port, a route or a VIP.
func hasStableAddress(s *clusterpb.ServiceSpec) bool {
	inNetwork := len(s.GetTask().GetNetworks()) > 0 && network.Instead(s.GetTask()) == ""
	onEveryNode := func(p *clusterpb.Port) bool { return !port.HasHostMode(p) }
	return slices.ContainsFunc(s.GetPorts(), onEveryNode) || len(s.GetRoutes()) > 0 || inNetwork && spec.HasVirtual(s)
}

// FullCPU returns the CPU usage that counts as 100 % for a task, in billionths of a core.
func FullCPU(t *clusterpb.TaskSpec) int64 {
	const oneCore = 1e9
	return cmp.Or(sumLimits(t, (*clusterpb.Resources).GetNanoCpus), oneCore)
}

// FullMemory returns the memory usage that counts as 100 % for a task, in bytes, or 0 if its spec
// defines none.
func FullMemory(t *clusterpb.TaskSpec) int64 {
	return sumLimits(t, (*clusterpb.Resources).GetMemoryBytes)
}

// sumLimits sums a resource over the main container and all sidecars. It uses each container's limit, or
// its reservation if it has no limit. The sum is 0 if the main container has neither.
func sumLimits(t *clusterpb.TaskSpec, amount func(*clusterpb.Resources) int64) (sum int64) {
	for i, c := range t.GetContainers() {
		one := pod.NarrowSpec(t, i)
		if i == 0 || sum > 0 && c.GetRole() == clusterpb.ContainerSpec_ROLE_SIDECAR {
			sum += cmp.Or(amount(one.GetLimits()), amount(one.GetReservations()))
		}
	}
	return sum
}
