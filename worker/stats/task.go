package stats

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// task is the recorded resource usage of one task.
type task struct {
	// about is the task's entry in a response, without its samples.
	about *statspb.TaskStats
	// parts are the last measurements of each container, by index, and of the network. Exited
	// containers keep their entries, so that counters never decrease.
	parts map[int]*statspb.Sample
	// restarts is the number of restarts of each container at its last measurement.
	restarts map[int]uint32
	// earlier sums the counters of the processes that a restart has replaced.
	earlier point
	// series is nil until a container was measured.
	series *series
	// summedCPU is the CPU time at the first point, or the last that went into the sampler's sums.
	summedCPU uint64
	// isStopped is true if no container was running at the last measurement.
	isStopped bool
	// logged is true once a measurement failure has been logged.
	logged bool
}

// networkPart is the key in task.parts for the network, which all containers share.
const networkPart = -1

func newTask(cfg Config, t *clusterpb.Task) *task {
	return &task{parts: make(map[int]*statspb.Sample), restarts: make(map[int]uint32), about: &statspb.TaskStats{
		TaskId: t.GetId(), ServiceId: t.GetServiceId(), ServiceName: t.GetServiceName(), Slot: t.GetSlot(), SlotNodeId: t.GetSlotNodeId(),
		NodeId: t.GetNodeId(), NodeName: cfg.NodeName, NodeMemoryBytes: cfg.Meter.NodeMemory(),
		LimitNanoCpus:    limit(t.GetSpec(), (*clusterpb.Resources).GetNanoCpus),
		LimitMemoryBytes: limit(t.GetSpec(), (*clusterpb.Resources).GetMemoryBytes),
	}}
}

// limit adds up a resource limit over all containers except init containers. It returns 0 if any counted container is
// unlimited.
func limit(spec *clusterpb.TaskSpec, amount func(*clusterpb.Resources) int64) (sum int64) {
	for i, c := range spec.GetContainers() {
		if c.GetRole() == pod.Init {
			continue
		}
		own := amount(pod.NarrowSpec(spec, i).GetLimits())
		if own == 0 {
			return 0
		}
		sum += own
	}
	return sum
}

// measure adds a point if any container is running or restarting. A part that cannot be read keeps its last
// values. A part that has just disappeared is not an error.
func (t *task) measure(m Meter, of *clusterpb.Task, status *clusterpb.TaskStatus, at time.Duration) error {
	var errs []error
	keep := func(part int, sample *statspb.Sample, err error) {
		if err == nil {
			t.parts[part] = sample
		} else if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	var running *clusterpb.ContainerStatus
	for i, c := range status.GetContainers() {
		if pod.AwaitsRestart(c) || c.GetRestarts() != t.restarts[i] {
			t.recordRestart(i, c)
		}
		if pod.Ended(c) {
			t.recordExit(i, c.GetOomKilled())
		} else if c.GetState() != pod.Waiting {
			sample, err := m.Container(of, i)
			if keep(i, sample, err); err == nil {
				running = c
			}
		}
	}
	t.isStopped = running == nil
	if running != nil && network.Instead(of.GetSpec()) == "" {
		sample, err := m.Network(of, running.GetPid())
		keep(networkPart, sample, err)
	}
	if running != nil || t.series != nil && slices.ContainsFunc(status.GetContainers(), pod.AwaitsRestart) {
		t.record(at)
	}
	return errors.Join(errs...)
}

// recordExit records that a container has exited. The container's cgroup is removed on exit, so an OOM kill
// is visible only in the container's status.
func (t *task) recordExit(part int, oomKilled bool) {
	last := t.parts[part]
	if last == nil {
		return
	}
	last.MemoryBytes, last.Pids, last.Memory = 0, 0, nil
	if oomKilled {
		last.OomKills = max(last.GetOomKills(), 1)
	}
}

// recordRestart keeps the counters of a container's previous process, because its new cgroup counts from zero.
func (t *task) recordRestart(part int, c *clusterpb.ContainerStatus) {
	t.restarts[part] = c.GetRestarts()
	if t.parts[part] == nil {
		return
	}
	t.recordExit(part, c.GetLastExit().GetOomKilled())
	for i, n := range numbers(t.parts[part]) {
		t.earlier.values[i] += *n
	}
	delete(t.parts, part)
}

// end adds the last point. status is nil if the node no longer has the task.
func (t *task) end(status *clusterpb.TaskStatus, at time.Duration) {
	for part := range t.parts {
		if part != networkPart {
			t.recordExit(part, pod.StatusAt(status, part).GetOomKilled())
		}
	}
	t.record(at)
	t.about.Ended, t.parts = true, nil
}

// record adds the sum of the parts to the series.
func (t *task) record(at time.Duration) {
	sum := point{at: at, values: t.earlier.values}
	for _, part := range t.parts {
		for i, n := range numbers(part) {
			sum.values[i] += *n
		}
	}
	if t.series == nil {
		t.series, t.summedCPU = newSeries(sum), sum.values[cpuIndex]
	} else {
		t.series.add(sum)
	}
}

// containers returns a copy of the last measurement of each container, by index.
func (t *task) containers() map[uint32]*statspb.Sample {
	samples := make(map[uint32]*statspb.Sample, len(t.parts))
	for part, sample := range t.parts {
		if part != networkPart {
			samples[uint32(part)] = proto.CloneOf(sample)
		}
	}
	return samples
}
