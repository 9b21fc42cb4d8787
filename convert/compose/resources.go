package compose

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/spec"
)

// setResources sets a container's limits, reservations and devices.
func setResources(c *clusterpb.ContainerSpec, v value) {
	c.Limits, c.Reservations = cmp.Or(c.GetLimits(), &clusterpb.Resources{}), cmp.Or(c.GetReservations(), &clusterpb.Resources{})
	setLimits(c.GetLimits(), v)
	setReservations(c.GetReservations(), v)
	if adjust := v.Get("oom_score_adj"); adjust.IsSet() {
		c.OomScoreAdj = int32(get(adjust, integer))
	}
	include(&c.DeviceRules, v.Get("device_cgroup_rules"), flags.Name)
	for _, item := range v.Get("devices").Items() {
		replace(&c.Devices, readDevice(item), spec.DeviceTarget)
	}
	for _, request := range slices.Concat(v.Get("gpus").Items(), v.Get("deploy", "resources", "reservations", "devices").Items()) {
		addRequest(c, request)
	}
	c.Limits, c.Reservations = orNil(c.GetLimits()), orNil(c.GetReservations())
}

func setLimits(r *clusterpb.Resources, v value) {
	deploy := v.Get("deploy", "resources", "limits")
	setEither(&r.NanoCpus, v.Get("cpus"), deploy.Get("cpus"), flags.CPUs)
	setQuota(r, v)
	setEither(&r.MemoryBytes, v.Get("mem_limit"), deploy.Get("memory"), flags.Bytes)
	setEither(&r.Pids, v.Get("pids_limit"), deploy.Get("pids"), flags.Int(-1, math.MaxInt64))
	r.Pids = max(r.GetPids(), 0) // -1 also means no limit
	set(&r.CpuShares, v.Get("cpu_shares"), flags.Count)
	set(&r.CpusetCpus, v.Get("cpuset"), flags.Text)
	set(&r.CpusetMems, v.Get(extension, "cpuset_mems"), flags.Text)
	set(&r.OomKillDisable, v.Get("oom_kill_disable"), flags.Bool)
	setOptional(&r.Swappiness, v.Get("mem_swappiness"), flags.Count)
	switch total := get(v.Get("memswap_limit"), flags.Swap); {
	case total == 0:
	case total < 0:
		r.SwapBytes = total
	case total < r.GetMemoryBytes():
		v.Get("memswap_limit").Errorf("must be at least the memory limit, because it is the total of memory and swap")
	default:
		r.SwapBytes = total - r.GetMemoryBytes()
	}
	setBlockLimits(r, v.Get("blkio_config"))
}

// setQuota converts a CFS quota to a number of CPUs. The quota and its period are in microseconds.
func setQuota(r *clusterpb.Resources, v value) {
	const defaultPeriod, maxPeriod = 100_000, 1_000_000
	quota := get(v.Get("cpu_quota"), flags.Int(-1, math.MaxInt32))
	period := cmp.Or(get(v.Get("cpu_period"), flags.Int(0, maxPeriod)), defaultPeriod)
	if quota <= 0 {
		return
	}
	limit := quota * 1e9 / period
	if cpus := cmp.Or(v.Get("cpus").Text(), v.Get("deploy", "resources", "limits", "cpus").Text()); cpus != "" && r.GetNanoCpus() != limit {
		v.Get("cpu_quota").Errorf("differs from the limit of %s CPUs; remove one of them", cpus)
	}
	r.NanoCpus = limit
}

// blockRates returns the fields of b by their keys in blkio_config.
func blockRates(b *clusterpb.BlockLimit) map[string]*uint64 {
	return map[string]*uint64{
		"device_read_bps": &b.ReadBps, "device_write_bps": &b.WriteBps, "device_read_iops": &b.ReadIops, "device_write_iops": &b.WriteIops,
	}
}

func setBlockLimits(r *clusterpb.Resources, v value) {
	set(&r.BlkioWeight, v.Get("weight"), flags.Count)
	byPath := make(map[string]*clusterpb.BlockLimit)
	for _, b := range r.GetBlocks() {
		byPath[b.GetPath()] = b
	}
	for key := range blockRates(&clusterpb.BlockLimit{}) {
		for _, item := range v.Get(key).Items() {
			path := item.Get("path").Text()
			byPath[path] = cmp.Or(byPath[path], &clusterpb.BlockLimit{Path: path})
			*blockRates(byPath[path])[key] = uint64(get(item.Get("rate"), flags.Size))
		}
	}
	r.Blocks = sortedValues(byPath)
}

func setReservations(r *clusterpb.Resources, v value) {
	deploy := v.Get("deploy", "resources", "reservations")
	setEither(&r.NanoCpus, v.Get(extension, "cpu_reservation"), deploy.Get("cpus"), flags.CPUs)
	setEither(&r.MemoryBytes, v.Get("mem_reservation"), deploy.Get("memory"), flags.Bytes)
	for _, item := range deploy.Get("generic_resources").Items() {
		wanted := item.Get("discrete_resource_spec")
		r.Generic = append(r.Generic, &clusterpb.GenericResource{Kind: wanted.Get("kind").Text(), Amount: get(wanted.Get("value"), integer)})
	}
}

// readDevice omits the default target and permissions. compose-go adds them, but a CDI device must not have these
// settings.
func readDevice(v value) *clusterpb.Device {
	d := &clusterpb.Device{Path: v.Get("source").Text()}
	if target := v.Get("target").Text(); target != spec.DeviceTarget(d) {
		d.Target = target
	}
	if permissions := v.Get("permissions").Text(); permissions != spec.DevicePermissions(d) {
		d.Permissions = permissions
	}
	return d
}

// addRequest adds the devices of a request that specifies a driver, and either a count or device names.
func addRequest(c *clusterpb.ContainerSpec, v value) {
	request := flags.GPURequest{Devices: v.Get("device_ids").Texts()}
	if driver := cmp.Or(v.Get("driver").Text(), "nvidia"); driver != "cdi" {
		for _, capability := range v.Get("capabilities").Items() {
			// Validate the capability, but otherwise ignore it. Capabilities other than "gpu" name components of
			// NVIDIA's driver, and CDI always provides all of these components.
			get(capability, oneOf("gpu", "compute", "utility", "video", "graphics", "display"))
		}
		which := "device=" + strings.Join(request.Devices, ",")
		if len(request.Devices) == 0 {
			if which = v.Get("count").Text(); which == "" || which == "-1" {
				which = device.All
			}
		}
		request = parse(v, flags.GPUs, which+",driver="+driver)
	} else if len(request.Devices) == 0 {
		v.Errorf("the cdi driver requires device_ids, such as vendor.com/class=name")
	}
	for _, name := range request.Devices {
		replace(&c.Devices, &clusterpb.Device{Path: name}, spec.DeviceTarget)
	}
	if request.Count > 0 {
		c.Reservations.Generic = append(c.Reservations.Generic, &clusterpb.GenericResource{Kind: request.Kind, Amount: request.Count})
	}
}
