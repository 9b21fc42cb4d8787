package samplecmd

import (
	"math"
	"time"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/route/routestats"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

const mib = 1 << 20

func signalsOf(k samplespb.Kind) []signal {
	size := func(p *samplespb.Point) float64 { return float64(p.GetDiskBytes()) }
	switch k {
	case samples.Service:
		return []signal{
			{value: func(p *samplespb.Point) float64 { return float64(p.GetTasks()) }, minChange: 0.4},
			{value: func(p *samplespb.Point) float64 { return float64(p.GetCores()) }, minChange: 0.1, minShare: 0.3},
			{value: func(p *samplespb.Point) float64 { return float64(p.GetMemoryBytes()) }, minChange: 4 * mib, minShare: 0.1},
			{value: measuredSize, minChange: 4 * mib, minShare: 0.1},
		}
	case samples.Route:
		return []signal{
			{value: errorShare, minChange: 0.02},
			{value: latencyDoublings, minChange: 1.5},
			{value: rateDoublings, minChange: 2},
		}
	case samples.Volume:
		return []signal{{value: size, minChange: mib, minShare: 0.05}}
	default:
		return []signal{{value: size, minChange: 4 * mib, minShare: 0.01}}
	}
}

func measuredSize(p *samplespb.Point) float64 {
	if p.GetDiskBytes() == 0 {
		return math.NaN()
	}
	return float64(p.GetDiskBytes())
}

func errorShare(p *samplespb.Point) float64 {
	if p.GetRequests().GetRequests() == 0 {
		return math.NaN()
	}
	return routestats.ErrorShare(p.GetRequests())
}

// latencyDoublings treats all latencies that visitors do not notice as equal.
func latencyDoublings(p *samplespb.Point) float64 {
	if p.GetRequests().GetRequests() == 0 {
		return math.NaN()
	}
	return math.Log2(max(routestats.Quantile(p.GetRequests(), 0.95), 30*time.Millisecond).Seconds())
}

// rateDoublings treats all rates below a few requests per minute as equal.
func rateDoublings(p *samplespb.Point) float64 {
	return math.Log2(max(p.GetRequests().GetRequestsPerSecond(), 0.05))
}
