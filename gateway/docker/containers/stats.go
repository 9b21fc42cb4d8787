package containers

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/wait"
	containerspb "github.com/muster/muster/proto/containers/v1"
)

// statsPeriod is the time between two samples, as in Docker.
const statsPeriod = time.Second

// stats either sends a single response or streams samples. The stream ends when the container has stopped and cannot
// start again. Clients compute CPU usage from two consecutive samples, so a single response takes two samples unless
// one-shot is set.
func (a api) stats(ctx context.Context, c *rest.Call, v view) error {
	stream := !c.Query.Has("stream") || c.Bool("stream")
	if stream && c.Bool("one-shot") {
		return rest.Invalidf("cannot have stream=true and one-shot=true")
	}
	sample, last, err := a.nextSample(ctx, v, container.StatsResponse{})
	if err == nil && !stream && !c.Bool("one-shot") && !sample.Read.IsZero() {
		sample, last, err = a.nextSample(ctx, v, sample)
	}
	if err != nil {
		return err
	}
	for out := c.JSONStream(); ; {
		if err := out.Encode(sample); err != nil || !stream || last {
			return err
		}
		if sample, last, err = a.nextSample(ctx, v, sample); err != nil {
			return err
		}
		if last && v.restartable() { // as in Docker, a removal ends the stream without another sample
			return nil
		}
	}
}

// nextSample takes a sample one period after the previous sample, or immediately if there is no previous sample. The
// sample of a container that is not running has only its name and ID. Such a sample ends the stream, unless the
// container can start again.
func (a api) nextSample(ctx context.Context, v view, previous container.StatsResponse) (_ container.StatsResponse, last bool, _ error) {
	if previous.ID != "" {
		wait.Sleep(ctx, statsPeriod)
	}
	r, err := a.containers.MeasureContainer(ctx, &containerspb.MeasureContainerRequest{ContainerId: v.id()})
	if errdefs.IsFailedPrecondition(err) || errdefs.IsNotFound(err) {
		return container.StatsResponse{ID: v.dockerID(), Name: v.name()}, errdefs.IsNotFound(err) || !v.restartable(), nil
	}
	return statsOf(v, r, previous), false, err
}

func statsOf(v view, r *containerspb.MeasureContainerResponse, previous container.StatsResponse) container.StatsResponse {
	s, limits := r.GetSample(), v.GetTask().GetSpec().GetLimits()
	uptime := max(0, s.GetAt().AsTime().Sub(v.status().GetStartedAt().AsTime()))
	out := container.StatsResponse{
		ID: v.dockerID(), Name: v.name(), Read: s.GetAt().AsTime(), PreRead: previous.Read, PreCPUStats: previous.CPUStats,
		CPUStats: container.CPUStats{
			CPUUsage: container.CPUUsage{TotalUsage: s.GetCpuNanos()},
			// SystemUsage is the elapsed CPU time of all cores. Clients use only the difference between two
			// samples, so it can be counted from the container's start.
			SystemUsage: uint64(uptime) * uint64(r.GetNodeCpus()), OnlineCPUs: r.GetNodeCpus(),
			ThrottlingData: container.ThrottlingData{Periods: s.GetCpuPeriods(), ThrottledPeriods: s.GetThrottledPeriods(), ThrottledTime: s.GetThrottledNanos()},
		},
		MemoryStats: container.MemoryStats{
			Usage: s.GetMemoryBytes(), Limit: uint64(cmp.Or(limits.GetMemoryBytes(), r.GetNodeMemoryBytes())),
			// Clients subtract one of these two counters from Usage to get the working set. The counters are 0 because
			// Usage already is the working set.
			Stats: map[string]uint64{"cache": 0, "inactive_file": 0},
		},
		PidsStats: container.PidsStats{Current: s.GetPids(), Limit: uint64(max(0, limits.GetPids()))},
	}
	if s.GetReadBytes()+s.GetWrittenBytes() > 0 { // the kernel, and therefore Docker, lists only the devices that were used
		out.BlkioStats.IoServiceBytesRecursive = []container.BlkioStatEntry{{Op: "read", Value: s.GetReadBytes()}, {Op: "write", Value: s.GetWrittenBytes()}}
	}
	if len(v.GetTask().GetAttachments())+len(v.GetStandalone().GetNetwork().GetEndpoints()) > 0 {
		out.Networks = map[string]container.NetworkStats{"eth0": {
			RxBytes: s.GetReceivedBytes(), RxPackets: s.GetReceivedPackets(), TxBytes: s.GetSentBytes(), TxPackets: s.GetSentPackets(),
		}}
	}
	return out
}
