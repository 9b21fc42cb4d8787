package routetraffic

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/route/routestats"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/raftstore/state"
)

// measureTimeout applies to one node, and totalTimeout to all. They keep unresponsive nodes from delaying a diagnosis.
const measureTimeout, totalTimeout = 2 * time.Second, 5 * time.Second

// routeKey identifies a route as the proxy does.
type routeKey struct {
	host, path, owner string
	exact             bool
}

func keyOf(r *clusterpb.HostRoute) routeKey {
	return routeKey{r.GetRoute().GetHost(), cmp.Or(r.GetRoute().GetPath(), "/"), r.GetOwnerId(), r.GetRoute().GetExact()}
}

func reportedKey(r *routestatspb.RouteTraffic) routeKey {
	return routeKey{r.GetHost(), r.GetPath(), r.GetOwnerId(), r.GetExact()}
}

// Traffic is the sum of the nodes' counts, for each route that has had requests. The zero value has no requests.
type Traffic struct {
	// at is when the measurement started.
	at        time.Time
	routes    map[routeKey]*routestatspb.RouteTraffic
	histories map[routeKey]history
	// served has the names of the routes that work on some node.
	served map[string]bool
}

func newTraffic() Traffic {
	return Traffic{
		at: time.Now(), routes: make(map[routeKey]*routestatspb.RouteTraffic), histories: make(map[routeKey]history), served: make(map[string]bool),
	}
}

// Served returns the sorted names of the routes that some node has just served with hardly an error.
func (t Traffic) Served() []string { return slices.Sorted(maps.Keys(t.served)) }

// Of returns the traffic of a route, or nil.
func (t Traffic) Of(r *clusterpb.HostRoute) *routestatspb.RouteTraffic {
	return t.routes[keyOf(r)]
}

// Measure sums the traffic of all nodes in a window. It returns a warning for each missing node. Without routes, no proxy
// runs, and no node is queried.
func (nodes *Nodes) Measure(ctx context.Context, st *state.State, window time.Duration) (t Traffic, warnings []string) {
	if !HasRoutes(st) {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, totalTimeout)
	defer cancel()
	var mu sync.Mutex
	t = newTraffic()
	warnings = nodes.queryAll(ctx, st, measureTimeout, func(ctx context.Context, _ *clusterpb.Node, proxy routestatspb.ProxyServiceClient) error {
		resp, err := proxy.MeasureRoutes(ctx, &routestatspb.MeasureRoutesRequest{Window: durationpb.New(window)})
		var earlier *routestatspb.MeasureRoutesResponse
		if err == nil && mayBeOlder(st, resp) {
			earlier, err = proxy.MeasureRoutes(ctx, &routestatspb.MeasureRoutesRequest{Window: durationpb.New(routestats.DefaultWindow)})
		}
		mu.Lock()
		defer mu.Unlock()
		for _, r := range resp.GetRoutes() {
			t.add(r)
		}
		for _, r := range earlier.GetRoutes() {
			t.addHistory(r)
		}
		return err
	})
	return t, warnings
}

// mayBeOlder reports whether a response may come from a proxy that keeps no history. Its successes of the last minutes
// must then be queried, because they refute the failures in the histories of the other nodes.
func mayBeOlder(st *state.State, resp *routestatspb.MeasureRoutesResponse) bool {
	hasHistory := func(r *routestatspb.RouteTraffic) bool { return r.GetHistory() != nil }
	return !feature.RequestHistories.In(st.Cluster()) && !slices.ContainsFunc(resp.GetRoutes(), hasHistory)
}

// HasRoutes reports whether the nodes run their proxies.
func HasRoutes(st *state.State) bool {
	for h := range st.Hosts() {
		if len(h.GetRoutes()) > 0 {
			return true
		}
	}
	return false
}

func (t Traffic) addHistory(r *routestatspb.RouteTraffic) {
	key := reportedKey(r)
	t.histories[key] = t.histories[key].with(r, time.Now())
}

func (t Traffic) add(r *routestatspb.RouteTraffic) {
	t.addHistory(r)
	if r.GetHistory() != nil && r.GetCounts() == nil { // it has no recent requests
		return
	}
	key := reportedKey(r)
	if isServing(r) {
		t.served[routestats.Name(key.host, key.path, key.exact)] = true
	}
	sum := t.routes[key]
	counts := cmp.Or(sum.GetCounts(), new(routestatspb.Counts))
	routestats.Add(counts, r.GetCounts())
	tasks := sum.GetTasks()
	if tasks == nil {
		tasks = make(map[string]*routestatspb.Outcomes)
	}
	for id, o := range r.GetTasks() {
		tasks[id] = routestats.AddOutcomes(tasks[id], o)
	}
	t.routes[key] = &routestatspb.RouteTraffic{
		Tasks: tasks, Counts: counts,
		Recent: routestats.AddOutcomes(sum.GetRecent(), r.GetRecent()), Latest: routestats.AddOutcomes(sum.GetLatest(), r.GetLatest()),
	}
}
