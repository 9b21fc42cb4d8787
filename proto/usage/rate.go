// Package usage reads the resource usage of tasks. It queries nodes for samples and converts their
// counters to rates.
package usage

import (
	"cmp"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// A node samples each task once per Period and keeps the samples for Retention.
const (
	Period    = 10 * time.Second
	Retention = time.Hour
)

// Rate is the mean resource usage between two samples.
type Rate struct {
	// Cores is how many cores were busy: 0.5 is half of one.
	Cores float64
	// Throttled is the share of periods, 0 to 1, in which the task reached its CPU limit.
	Throttled float64
	// Received, Sent, Read and Written are in bytes per second.
	Received, Sent, Read, Written float64
}

// Between returns the rate from sample a to a later sample b of the same task; the
// zero Rate if b is not later.
func Between(a, b *statspb.Sample) Rate {
	seconds := b.GetAt().AsTime().Sub(a.GetAt().AsTime()).Seconds()
	if seconds <= 0 {
		return Rate{}
	}
	return Rate{
		Cores:     increase(a.GetCpuNanos(), b.GetCpuNanos()) / 1e9 / seconds,
		Throttled: increase(a.GetThrottledPeriods(), b.GetThrottledPeriods()) / max(1, increase(a.GetCpuPeriods(), b.GetCpuPeriods())),
		Received:  increase(a.GetReceivedBytes(), b.GetReceivedBytes()) / seconds,
		Sent:      increase(a.GetSentBytes(), b.GetSentBytes()) / seconds,
		Read:      increase(a.GetReadBytes(), b.GetReadBytes()) / seconds,
		Written:   increase(a.GetWrittenBytes(), b.GetWrittenBytes()) / seconds,
	}
}

// increase returns 0 for a counter that was reset, for example because a network device was
// replaced.
func increase(from, to uint64) float64 { return float64(to - min(from, to)) }

// Mean returns the rate from a task's first sample to its last. It returns false if there are fewer than two samples.
func Mean(t *statspb.TaskStats) (Rate, bool) {
	if len(t.GetSamples()) < 2 {
		return Rate{}, false
	}
	return Between(t.GetSamples()[0], Latest(t)), true
}

// Latest returns the newest sample of a task, nil if it has none.
func Latest(t *statspb.TaskStats) *statspb.Sample {
	if n := len(t.GetSamples()); n > 0 {
		return t.GetSamples()[n-1]
	}
	return nil
}

// MemoryLimit returns the task's memory limit in bytes, or the node's total memory if the task has
// no limit.
func MemoryLimit(t *statspb.TaskStats) int64 {
	return cmp.Or(t.GetLimitMemoryBytes(), t.GetNodeMemoryBytes())
}

// Slot returns the part of a task's name that follows the service name; see [pod.Slot].
func Slot(t *statspb.TaskStats) string {
	return pod.Slot(&clusterpb.Task{Slot: t.GetSlot(), SlotNodeId: t.GetSlotNodeId()})
}

// Name is SERVICE.SLOT.
func Name(t *statspb.TaskStats) string { return t.GetServiceName() + "." + Slot(t) }

// Compare orders tasks by service and slot.
func Compare(a, b *statspb.TaskStats) int {
	return cmp.Or(cmp.Compare(a.GetServiceName(), b.GetServiceName()), cmp.Compare(a.GetSlot(), b.GetSlot()))
}
