package docker

import (
	"cmp"
	"time"

	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// TaskSpec is the template for a service's tasks. A Docker field is empty if muster does not support the feature.
type TaskSpec struct {
	ContainerSpec         ContainerSpec
	Containers            []Container                  `json:",omitempty"`
	PluginSpec            *swarm.RuntimeSpec           `json:",omitempty"`
	NetworkAttachmentSpec *swarm.NetworkAttachmentSpec `json:",omitempty"`
	Resources             *ResourceRequirements
	RestartPolicy         *RestartPolicy
	Placement             *Placement
	Networks              []NetworkAttachment `json:",omitempty"`
	LogDriver             *swarm.Driver       `json:",omitempty"`
	ForceUpdate           uint64
	Runtime               swarm.RuntimeType
}

// Placement holds the placement constraints and preferences.
type Placement struct {
	swarm.Placement
	Tolerations []string `json:",omitempty"`
	Affinities  []string `json:",omitempty"`
}

// RestartPolicy applies when a task exits on its own. The delay doubles up to MaxDelay.
type RestartPolicy struct {
	swarm.RestartPolicy
	MaxDelay *time.Duration `json:",omitempty"`
	// InPlace is true if the node restarts only the container that has exited, within the same task.
	InPlace bool `json:",omitempty"`
}

func taskSpec(t *clusterpb.TaskSpec, images []*clusterpb.ResolvedImage, files []*clusterpb.ResolvedFile, restarts uint64) TaskSpec {
	return TaskSpec{
		ContainerSpec: containerSpec(t, images, files),
		Containers:    containers(t, images, files),
		Resources:     requirements(t.GetLimits(), t.GetReservations()),
		RestartPolicy: restartPolicy(t.GetRestart()),
		Placement:     placement(t.GetPlacement(), pod.Resolved(images, pod.Main(t).GetImage()).GetPlatforms()),
		Networks:      networks(t.GetNetworks()),
		LogDriver:     logDriver(t.GetLog()),
		ForceUpdate:   restarts,
		Runtime:       swarm.RuntimeContainer,
	}
}

func logDriver(d *clusterpb.LogDriver) *swarm.Driver {
	if d == nil {
		return nil
	}
	return &swarm.Driver{Name: logdriver.Name(d), Options: d.GetOptions()}
}

func restartPolicy(r *clusterpb.RestartPolicy) *RestartPolicy {
	attempts, delay, maxDelay := uint64(r.GetMaxAttempts()), spec.RestartDelay(r), spec.RestartMaxDelay(r)
	return &RestartPolicy{
		RestartPolicy: swarm.RestartPolicy{
			Condition:   cmp.Or(word[swarm.RestartPolicyCondition](r.GetCondition(), "CONDITION_"), swarm.RestartPolicyConditionAny),
			Delay:       &delay,
			MaxAttempts: &attempts,
			Window:      duration(r.GetWindow()),
		},
		MaxDelay: &maxDelay, InPlace: r.GetInPlace(),
	}
}

// ResourceRequirements are a task's resource limits and reservations.
type ResourceRequirements struct {
	Limits *Limit
	swarm.ResourceRequirements
}

// Limit holds a task's resource limits. Docker supports some of these limits only for containers. Those limits use
// the field names of Docker's containers.
type Limit struct {
	swarm.Limit
	CPUShares            uint32                    `json:",omitempty"`
	CpusetCpus           string                    `json:",omitempty"`
	CpusetMems           string                    `json:",omitempty"`
	BlkioWeight          uint32                    `json:",omitempty"`
	BlkioDeviceReadBps   []blkiodev.ThrottleDevice `json:",omitempty"`
	BlkioDeviceWriteBps  []blkiodev.ThrottleDevice `json:",omitempty"`
	BlkioDeviceReadIOps  []blkiodev.ThrottleDevice `json:",omitempty"`
	BlkioDeviceWriteIOps []blkiodev.ThrottleDevice `json:",omitempty"`
	OomKillDisable       bool                      `json:",omitempty"`
}

// requirements always sets both Limits and Reservations, because templates reference their fields.
func requirements(limits, reservations *clusterpb.Resources) *ResourceRequirements {
	reserved := resources(reservations)
	out := &ResourceRequirements{Limits: limit(limits)}
	out.Reservations = &reserved
	if n := limits.GetSwapBytes(); n != 0 {
		out.SwapBytes = &n
	}
	if limits != nil && limits.Swappiness != nil {
		out.MemorySwappiness = new(int64(limits.GetSwappiness()))
	}
	return out
}

func limit(r *clusterpb.Resources) *Limit {
	out := &Limit{
		Limit:     swarm.Limit{NanoCPUs: r.GetNanoCpus(), MemoryBytes: r.GetMemoryBytes(), Pids: r.GetPids()},
		CPUShares: r.GetCpuShares(), CpusetCpus: r.GetCpusetCpus(), CpusetMems: r.GetCpusetMems(),
		BlkioWeight: r.GetBlkioWeight(), OomKillDisable: r.GetOomKillDisable(),
	}
	for _, b := range r.GetBlocks() {
		for _, rate := range []struct {
			list *[]blkiodev.ThrottleDevice
			n    uint64
		}{
			{&out.BlkioDeviceReadBps, b.GetReadBps()},
			{&out.BlkioDeviceWriteBps, b.GetWriteBps()},
			{&out.BlkioDeviceReadIOps, b.GetReadIops()},
			{&out.BlkioDeviceWriteIOps, b.GetWriteIops()},
		} {
			if rate.n != 0 {
				*rate.list = append(*rate.list, blkiodev.ThrottleDevice{Path: b.GetPath(), Rate: rate.n})
			}
		}
	}
	return out
}

func resources(r *clusterpb.Resources) swarm.Resources {
	return swarm.Resources{NanoCPUs: r.GetNanoCpus(), MemoryBytes: r.GetMemoryBytes(), GenericResources: genericResources(r.GetGeneric())}
}

// genericResources returns one entry per name for named resources, and one entry for each discrete
// resource.
func genericResources(list []*clusterpb.GenericResource) (out []swarm.GenericResource) {
	for _, r := range list {
		for _, name := range r.GetNames() {
			out = append(out, swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: r.GetKind(), Value: name}})
		}
		if len(r.GetNames()) == 0 {
			out = append(out, swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: r.GetKind(), Value: r.GetAmount()}})
		}
	}
	return out
}

func placement(p *clusterpb.Placement, platforms []*clusterpb.Platform) *Placement {
	out := &Placement{
		Placement:   swarm.Placement{Constraints: p.GetConstraints(), MaxReplicas: uint64(p.GetMaxPerNode())},
		Tolerations: p.GetTolerations(), Affinities: p.GetAffinities(),
	}
	for _, label := range p.GetSpread() {
		out.Preferences = append(out.Preferences, swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: label}})
	}
	for _, platform := range platforms {
		out.Platforms = append(out.Platforms, platformOf(platform))
	}
	return out
}

func platformOf(p *clusterpb.Platform) swarm.Platform {
	return swarm.Platform{Architecture: p.GetArchitecture(), OS: p.GetOs()}
}
