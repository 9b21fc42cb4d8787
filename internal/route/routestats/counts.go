package routestats

import (
	"time"

	"github.com/muster/muster/internal/histogram"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// StatusClasses is the length of Counts.responses.
const StatusClasses = 6

// Total counts the requests of a route since one proxy process has had it.
type Total struct {
	// Host, Path, Exact and OwnerID identify the route. Owner is the name of its service, or STACK/NAME for a balancer.
	Host, Path, OwnerID, Owner string
	Exact                      bool
	// Age is the time since the counts were zero.
	Age    time.Duration
	Counts *routestatspb.Counts
}

// Add adds counts to a sum. It limits the lengths of the lists, because a node may send any.
func Add(sum, c *routestatspb.Counts) {
	sum.Requests += c.GetRequests()
	sum.RequestsPerSecond += c.GetRequestsPerSecond()
	sum.Outcomes = AddOutcomes(sum.GetOutcomes(), c.GetOutcomes())
	sum.Responses = addList(StatusClasses, sum.GetResponses(), c.GetResponses())
	sum.Durations = addList(histogram.Buckets, sum.GetDurations(), c.GetDurations())
}

// AddOutcomes returns a sum. The arguments may be nil.
func AddOutcomes(a, b *routestatspb.Outcomes) *routestatspb.Outcomes {
	return &routestatspb.Outcomes{
		Served: a.GetServed() + b.GetServed(), Failed: a.GetFailed() + b.GetFailed(),
		Unavailable: a.GetUnavailable() + b.GetUnavailable(), Maintenance: a.GetMaintenance() + b.GetMaintenance(),
	}
}

func addList(n int, sum, list []uint64) []uint64 {
	sum = append(sum, make([]uint64, max(0, n-len(sum)))...)
	for i := range min(n, len(list)) {
		sum[i] += list[i]
	}
	return sum
}
