// Package requesthistory records the latest requests of a route on one node, however long ago they were. It separates
// the failures that show a fault of the site from those that a scanner or a broken client has caused.
package requesthistory

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

const (
	// Period is the longest time between the first and the last request of a period.
	Period = 15 * time.Second
	// MaxPeriods is the number of periods that are kept.
	MaxPeriods = 40
	// MaxClients limits each list of clients in a period.
	MaxClients = 3
	// mergedPeriods is the number of periods that are reported as one if none has an error. It keeps the report small
	// for thousands of healthy routes.
	mergedPeriods = 4
)

// Result is how a request ended.
type Result int

// The results.
const (
	// Served is a task's response with a status below 500.
	Served Result = iota
	// Rejected is the part of Served that a scanner usually gets: the statuses 400, 404 and 405.
	Rejected
	// Failed is a task's status from 500, an aborted response, or a request that hung.
	Failed
	// Unreachable means that the proxy could not connect to a task.
	Unreachable
	// Unavailable means that the route had no ready task.
	Unavailable
	// Maintenance is a task's status 503 with Retry-After.
	Maintenance
)

// Request is a finished request that depended on the route's tasks.
type Request struct {
	Client netip.Addr
	// Path is relative to the route's path.
	Method, Path string
	Result       Result
}

// History is safe for concurrent use.
type History struct {
	createdAt time.Time

	mu                 sync.Mutex
	servedAt, failedAt time.Time
	periods            []*period // oldest first
	// memory is nil until the first request, because most routes get none on a given node.
	memory *memory
}

type period struct {
	start  time.Time
	counts routestatspb.RequestPeriod
	// strangers are the clients with an ignored failure.
	strangers []uint32
}

// New returns an empty history.
func New() *History { return &History{createdAt: time.Now()} }

// Add records a request that has just ended.
func (h *History) Add(r Request) {
	client, resource := clientID(r.Client), resourceID(r.Method, r.Path)
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	p := h.periodAt(now)
	switch isKnown := h.memory.hasServed(resource); {
	case r.Result == Maintenance, r.Result == Rejected && !isKnown:
		p.counts.Ignored++
	case r.Result == Served, r.Result == Rejected:
		h.servedAt = now
		h.memory.addSuccess(client, resource)
		p.counts.Served++
		p.counts.ServedClients = withClient(p.counts.GetServedClients(), client)
	case p.addFailure(r.Result, h.memory.addFailure(client, resource)):
		h.failedAt = now
		p.counts.FailedClients = withClient(p.counts.GetFailedClients(), client)
	}
}

func (h *History) periodAt(now time.Time) *period {
	if h.memory == nil {
		h.memory = new(memory)
	}
	if n := len(h.periods); n > 0 && now.Sub(h.periods[n-1].start) < Period {
		return h.periods[n-1]
	}
	if len(h.periods) == MaxPeriods {
		h.periods = slices.Delete(h.periods, 0, 1)
	}
	p := &period{start: now}
	h.periods = append(h.periods, p)
	return p
}

// addFailure counts a failed request. It returns false if the failure is ignored.
func (p *period) addFailure(result Result, f failure) bool {
	c := &p.counts
	switch {
	case result == Unavailable:
		c.Unavailable++
	case result == Unreachable, f.isOfKnownResource:
		c.Failed++
	case f.isOfVisitor:
		c.FailedUnknown++
	default:
		// Many strangers at once are the visitors of a site whose paths rarely repeat.
		if p.strangers = withClient(p.strangers, f.client); len(p.strangers) < MaxClients {
			c.Ignored++
			return false
		}
		c.FailedUnknown++
	}
	c.Conclusive = c.GetConclusive() || result != Failed || f.isOfVisitor && !f.isAlone
	return true
}

func withClient(clients []uint32, id uint32) []uint32 {
	if len(clients) == MaxClients || slices.Contains(clients, id) {
		return clients
	}
	return append(clients, id)
}

// Report returns the history, or nil if it has no requests.
func (h *History) Report() *routestatspb.RequestHistory {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.periods) == 0 {
		return nil
	}
	now := time.Now()
	age := func(t time.Time) *durationpb.Duration {
		if t.IsZero() {
			return nil
		}
		return durationpb.New(now.Sub(t))
	}
	report := &routestatspb.RequestHistory{Age: age(h.createdAt), ServedAge: age(h.servedAt), FailedAge: age(h.failedAt)}
	size := 1
	if h.failedAt.Before(h.periods[0].start) {
		size = mergedPeriods
	}
	for group := range slices.Chunk(h.periods, size) {
		sum := proto.CloneOf(&group[0].counts)
		sum.Age = age(group[0].start)
		for _, p := range group[1:] {
			sum.Served += p.counts.GetServed()
			sum.Ignored += p.counts.GetIgnored()
		}
		report.Periods = append(report.Periods, sum)
	}
	return report
}
