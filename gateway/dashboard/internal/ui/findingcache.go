package ui

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// A page waits findingsWait for the findings, or only firstFindingsWait if a live update follows. A manager responds
	// within 300 ms even if a node does not.
	findingsWait, firstFindingsWait = time.Second, 80 * time.Millisecond
	// findingsLifetime is how long a page may show the previous list while the next one is late.
	findingsLifetime = 15 * time.Second
)

// FindingCache shares the calls for findings between pages. The zero value is ready for use.
type FindingCache struct {
	mu sync.Mutex
	// entries are keyed by user and grants, because the cluster omits findings that are outside the caller's scope.
	entries map[[2]string]*findingsEntry
}

type findingsEntry struct {
	// running is closed when the current call returns. It is nil between calls.
	running  chan struct{}
	last     Findings
	received time.Time
}

// get requests the findings, and returns the newest list that is available after at most wait.
func (c *FindingCache) get(ctx context.Context, r *Request, wait time.Duration) Findings {
	e, running := c.refresh(ctx, r)
	select {
	case <-running:
	case <-ctx.Done():
	case <-time.After(wait):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(e.received) > findingsLifetime {
		return Findings{}
	}
	return e.last
}

// refresh starts a call unless one is running. The call outlives the request, so that the next one gets its result.
func (c *FindingCache) refresh(ctx context.Context, r *Request) (*findingsEntry, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = make(map[[2]string]*findingsEntry)
	}
	maps.DeleteFunc(c.entries, func(_ [2]string, e *findingsEntry) bool {
		return e.running == nil && time.Since(e.received) > findingsLifetime
	})
	key := [2]string{r.User.GetName(), r.Grants()}
	if c.entries[key] == nil {
		c.entries[key] = new(findingsEntry)
	}
	e, conn := c.entries[key], r.Conn
	if e.running != nil {
		return e, e.running
	}
	e.running = make(chan struct{})
	Background(r.Log, func() {
		var result Findings
		defer func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			close(e.running)
			e.running, e.last, e.received = nil, result, time.Now()
		}()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), LeaderTimeout)
		defer cancel()
		result = listFindings(ctx, conn)
	})
	return e, e.running
}

// listFindings does not fail. After an error, objects without a finding have an unknown health.
func listFindings(ctx context.Context, conn grpc.ClientConnInterface) Findings {
	list, err := whypb.NewFindingServiceClient(conn).ListFindings(ctx, &whypb.ListFindingsRequest{Quick: true})
	isComplete := err == nil && !list.GetIncomplete() && !list.GetNodeOnly()
	has := func(kind clusterpb.FindingSubject_Kind) bool {
		return slices.ContainsFunc(list.GetFindings(), func(f *clusterpb.Finding) bool { return f.GetSubject().GetKind() == kind })
	}
	var routes []*controlpb.RouteView
	if has(clusterpb.FindingSubject_KIND_ROUTE) {
		routes, err = client.ListRoutes(ctx, controlpb.NewRouteServiceClient(conn))
		isComplete = isComplete && err == nil
	}
	var volumes []*controlpb.VolumeView
	if has(clusterpb.FindingSubject_KIND_VOLUME) {
		volumes, err = client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
		isComplete = isComplete && err == nil
	}
	return IndexFindings(list.GetFindings(), isComplete, routes, volumes)
}

// pageFindings is the list for one load of a page. All parts of the page use the same list.
type pageFindings struct {
	// turn admits one part at a time. A mutex would stop the fake clock of tests while the first part waits.
	turn chan struct{}
	load func() Findings
	// list is nil until a part has used it.
	list *Findings
}

func newPageFindings(ctx context.Context, r *Request, content Content) *pageFindings {
	cache, wait := r.FindingCache, findingsWait
	if cache == nil {
		cache = new(FindingCache)
	}
	if content.Refresh > 0 && !r.Live {
		wait = firstFindingsWait
	}
	return &pageFindings{turn: make(chan struct{}, 1), load: func() Findings { return cache.get(ctx, r, wait) }}
}

// Findings returns the findings for the page that is loading. The first call may block briefly.
func (r *Request) Findings() Findings {
	p := r.findings
	if p == nil { // an action shows no status
		return Findings{}
	}
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	if p.list == nil {
		p.list = new(p.load())
	}
	return *p.list
}

// IsHealthUnknown reports whether the page has statuses for which the findings were not available.
func (p *Page) IsHealthUnknown() bool {
	return p.Err == nil && p.findings != nil && p.findings.list != nil && !p.findings.list.all.Known
}
