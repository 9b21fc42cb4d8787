package cluster

import (
	"cmp"
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/route/routestats"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// Requests simulates the counters of a node's proxy. Like the proxy, it outlives the daemon.
type Requests struct {
	mu     sync.Mutex
	routes []*countedRoute
}

type countedRoute struct {
	routestats.Total
	createdAt time.Time
}

// Add counts n requests to the path / of a host, which all had the same status and duration.
func (r *Requests) Add(owner *clusterpb.Service, host string, n, status int, took time.Duration) {
	count := uint64(n)
	c := &routestatspb.Counts{
		Requests: count, Outcomes: &routestatspb.Outcomes{Served: count},
		Responses: make([]uint64, routestats.StatusClasses), Durations: make([]uint64, histogram.Buckets),
	}
	if c.Responses[status/100] = count; status >= http.StatusInternalServerError {
		c.Outcomes = &routestatspb.Outcomes{Failed: count}
	}
	for i := range c.GetDurations() {
		if took <= histogram.Bound(i) {
			c.Durations[i] = count
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.routes, func(c *countedRoute) bool { return c.OwnerID == owner.GetId() && c.Host == host }); i >= 0 {
		routestats.Add(r.routes[i].Counts, c)
		return
	}
	r.routes = append(r.routes, &countedRoute{routestats.Total{Host: host, Path: "/", OwnerID: owner.GetId(), Owner: owner.GetSpec().GetName(), Counts: c}, time.Now()})
}

func (r *Requests) totals(context.Context) (all []routestats.Total, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, route := range r.routes {
		t := route.Total
		t.Age, t.Counts = time.Since(route.createdAt), proto.CloneOf(t.Counts)
		all = append(all, t)
	}
	return all, nil
}

func (n *Node) disks() map[string]diskspace.Usage {
	return map[string]diskspace.Usage{n.dir: *cmp.Or(n.Disk.Load(), &diskspace.Usage{Size: 100 << 30, Available: 90 << 30})}
}

// SampleDir is where a node keeps its samples.
func SampleDir(n *Node) string { return filepath.Join(n.dir, "samples") }
