package samplelog

import (
	"math"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// values is the stored form of a point. The positions and units are part of the file format: add new ones at the end.
type values []uint64

// The values of a service, a volume or a disk. Those before firstMax are means, and the others are maximums.
const (
	tasksAt = iota
	coresAt
	memoryAt
	diskAt
	peakAt
	limitAt
	capacityAt
	usageWidth

	firstMax = diskAt
)

// The values of a route, which are counts. Each duration is part of only one bucket, so that most are zero.
const (
	requestsAt = iota
	servedAt
	failedAt
	unavailableAt
	maintenanceAt
	responsesAt
	durationsAt = responsesAt + routestats.StatusClasses
	routeWidth  = durationsAt + histogram.Buckets
)

// The stored units in a task and in a core, and the bytes in a stored unit.
const taskUnits, coreUnits, kib = 100, 10_000, 1 << 10

func widthOf(k samplespb.Kind) int {
	if k == samples.Route {
		return routeWidth
	}
	return usageWidth
}

func usageValues(p *samplespb.Point) values {
	round := func(f float32) uint64 { return uint64(math.Round(float64(f))) }
	return values{
		tasksAt: round(p.GetTasks() * taskUnits), coresAt: round(p.GetCores() * coreUnits), memoryAt: p.GetMemoryBytes() / kib,
		diskAt: p.GetDiskBytes() / kib, peakAt: p.GetPeakMemoryBytes() / kib, limitAt: p.GetMemoryLimitBytes() / kib, capacityAt: p.GetCapacityBytes() / kib,
	}
}

func routeValues(c *routestatspb.Counts) values {
	v, o := make(values, routeWidth), c.GetOutcomes()
	v[requestsAt], v[servedAt], v[failedAt] = c.GetRequests(), o.GetServed(), o.GetFailed()
	v[unavailableAt], v[maintenanceAt] = o.GetUnavailable(), o.GetMaintenance()
	copy(v[responsesAt:durationsAt], c.GetResponses())
	copy(v[durationsAt:], c.GetDurations())
	for i := routeWidth - 1; i > durationsAt; i-- {
		v[i] -= min(v[i], v[i-1])
	}
	return v
}

// add adds a sample of some seconds to the sum of a step.
func (v values) add(k samplespb.Kind, sample values, seconds uint64) {
	for i := range v {
		switch {
		case k == samples.Route:
			v[i] += sample[i]
		case i < firstMax:
			v[i] += sample[i] * seconds
		default:
			v[i] = max(v[i], sample[i])
		}
	}
}

// point converts the sum of a step, of which the node has recorded some seconds.
func (v values) point(k samplespb.Kind, step uint32, seconds uint64) *samplespb.Point {
	seconds = max(seconds, 1)
	if k == samples.Route {
		return &samplespb.Point{Step: step, Requests: v.counts(seconds)}
	}
	mean := func(i int) float64 { return float64(v[i]) / float64(seconds) }
	return &samplespb.Point{
		Step: step, Tasks: float32(mean(tasksAt) / taskUnits), Cores: float32(mean(coresAt) / coreUnits), MemoryBytes: v[memoryAt] / seconds * kib,
		DiskBytes: v[diskAt] * kib, PeakMemoryBytes: v[peakAt] * kib, MemoryLimitBytes: v[limitAt] * kib, CapacityBytes: v[capacityAt] * kib,
	}
}

func (v values) counts(seconds uint64) *routestatspb.Counts {
	c := &routestatspb.Counts{
		Requests: v[requestsAt], RequestsPerSecond: float64(v[requestsAt]) / float64(seconds), Responses: v[responsesAt:durationsAt:durationsAt],
		Outcomes:  &routestatspb.Outcomes{Served: v[servedAt], Failed: v[failedAt], Unavailable: v[unavailableAt], Maintenance: v[maintenanceAt]},
		Durations: make([]uint64, histogram.Buckets),
	}
	var atMost uint64
	for i, n := range v[durationsAt:] {
		atMost += n
		c.Durations[i] = atMost
	}
	return c
}
