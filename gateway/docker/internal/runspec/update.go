package runspec

import (
	"cmp"
	"net/http"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// UpdateRequest is the body that updates a container. Its zero fields leave the settings unchanged.
type UpdateRequest struct {
	container.UpdateConfig
	kernelMemory
}

// Update applies a request to a container's settings. It returns the resulting spec for UpdateContainer, and any
// warnings.
func Update(s Settings, r UpdateRequest) (*standalonepb.Spec, []string, error) {
	h := &s.HostConfig
	switch {
	case r.MemorySwap == 0 && h.MemorySwap > 0 && r.Memory > h.MemorySwap:
		return nil, nil, rest.Errorf(http.StatusConflict, "Memory limit should be smaller than already set memoryswap limit, update the memoryswap at the same time")
	case h.NanoCPUs > 0 && r.CPUPeriod > 0:
		return nil, nil, rest.Errorf(http.StatusConflict, "Conflicting options: CPU Period cannot be updated as NanoCPUs has already been set")
	case h.NanoCPUs > 0 && r.CPUQuota > 0:
		return nil, nil, rest.Errorf(http.StatusConflict, "Conflicting options: CPU Quota cannot be updated as NanoCPUs has already been set")
	case h.AutoRemove && !r.RestartPolicy.IsNone():
		return nil, nil, rest.Errorf(http.StatusConflict, "Restart policy cannot be updated because AutoRemove is enabled for the container")
	case r.RestartPolicy.Name != "":
		h.RestartPolicy = r.RestartPolicy
	}
	h.NanoCPUs, h.CPUShares = cmp.Or(r.NanoCPUs, h.NanoCPUs), cmp.Or(r.CPUShares, h.CPUShares)
	h.CPUPeriod, h.CPUQuota = cmp.Or(r.CPUPeriod, h.CPUPeriod), cmp.Or(r.CPUQuota, h.CPUQuota)
	h.CPURealtimePeriod, h.CPURealtimeRuntime = cmp.Or(r.CPURealtimePeriod, h.CPURealtimePeriod), cmp.Or(r.CPURealtimeRuntime, h.CPURealtimeRuntime)
	h.CpusetCpus, h.CpusetMems = cmp.Or(r.CpusetCpus, h.CpusetCpus), cmp.Or(r.CpusetMems, h.CpusetMems)
	h.Memory, h.MemorySwap = cmp.Or(r.Memory, h.Memory), cmp.Or(r.MemorySwap, h.MemorySwap)
	h.MemoryReservation, h.PidsLimit = cmp.Or(r.MemoryReservation, h.MemoryReservation), cmp.Or(r.PidsLimit, h.PidsLimit)
	h.BlkioWeight = cmp.Or(r.BlkioWeight, h.BlkioWeight)
	hasPidsLimit := h.PidsLimit != nil
	s.setDefaults()
	if hasPidsLimit && h.PidsLimit == nil {
		h.PidsLimit = new(int64(0)) // Docker reports a removed limit as 0
	}

	c := &converter{Settings: s, spec: &standalonepb.Spec{Task: new(clusterpb.TaskSpec), Runtime: new(standalonepb.Runtime)}}
	lists := len(r.Devices) + len(r.DeviceCgroupRules) + len(r.DeviceRequests) + len(r.Ulimits) + len(r.BlkioWeightDevice) + len(blockLimits(r.Resources))
	c.warnIf(lists > 0 || r.CgroupParent != "" || r.MemorySwappiness != nil || r.OomKillDisable != nil,
		"Devices, per-device limits, ulimits, CgroupParent, MemorySwappiness and OomKillDisable are discarded: they cannot be updated.")
	convertResources(c, r.kernelMemory)
	convertRestart(c)
	return c.result()
}
