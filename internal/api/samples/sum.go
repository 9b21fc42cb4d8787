package samples

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// Sum returns the total of series of one kind. Its subject has only that kind.
func Sum(series ...*samplespb.Series) *samplespb.Series {
	sum := &samplespb.Series{Subject: new(samplespb.Subject)}
	for _, s := range series {
		sum.Subject.Kind = s.GetSubject().GetKind()
		sum.NodeIds = append(sum.NodeIds, s.GetNodeIds()...)
		addPoints(sum, s.GetPoints())
	}
	slices.Sort(sum.GetNodeIds())
	sum.NodeIds = slices.Compact(sum.GetNodeIds())
	return sum
}

// addPoints adds points to those of the same steps in sum. It does not retain them.
func addPoints(sum *samplespb.Series, points []*samplespb.Point) {
	byStep := make(map[uint32]*samplespb.Point, len(sum.GetPoints()))
	for _, p := range sum.GetPoints() {
		byStep[p.GetStep()] = p
	}
	for _, p := range points {
		total := byStep[p.GetStep()]
		if total == nil {
			total = &samplespb.Point{Step: p.GetStep()}
			byStep[p.GetStep()] = total
			sum.Points = append(sum.Points, total)
		}
		addLoad(total, p)
		total.DiskBytes += p.GetDiskBytes()
		total.CapacityBytes += p.GetCapacityBytes()
	}
	slices.SortFunc(sum.GetPoints(), func(a, b *samplespb.Point) int { return cmp.Compare(a.GetStep(), b.GetStep()) })
}

// Join returns the point that covers several steps of one series. There must be at least one point.
func Join(points []*samplespb.Point) *samplespb.Point {
	joined := &samplespb.Point{Step: points[0].GetStep()}
	for _, p := range points {
		addLoad(joined, p)
		joined.DiskBytes = max(joined.GetDiskBytes(), p.GetDiskBytes())
		joined.CapacityBytes = max(joined.GetCapacityBytes(), p.GetCapacityBytes())
	}
	joined.Tasks /= float32(len(points))
	joined.Cores /= float32(len(points))
	joined.MemoryBytes /= uint64(len(points))
	if joined.GetRequests() != nil {
		joined.Requests.RequestsPerSecond /= float64(len(points))
	}
	return joined
}

// addLoad adds all values but those of the disk.
func addLoad(sum, p *samplespb.Point) {
	sum.Tasks += p.GetTasks()
	sum.Cores += p.GetCores()
	sum.MemoryBytes += p.GetMemoryBytes()
	sum.PeakMemoryBytes = max(sum.GetPeakMemoryBytes(), p.GetPeakMemoryBytes())
	sum.MemoryLimitBytes = max(sum.GetMemoryLimitBytes(), p.GetMemoryLimitBytes())
	if p.GetRequests() == nil {
		return
	}
	if sum.GetRequests() == nil {
		sum.Requests = new(routestatspb.Counts)
	}
	routestats.Add(sum.GetRequests(), p.GetRequests())
}
