package proxy

import (
	"context"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/route/routestats"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

func TestTrafficClassifiesRequests(t *testing.T) {
	n := newNode(t)
	backend := newTask(t, http.HandlerFunc(respondByPath))
	for host, tt := range map[string]struct {
		route      *clusterpb.Route
		path, body string
		want       *routestatspb.Outcomes
	}{
		"ok":        {&clusterpb.Route{}, "/", "", &routestatspb.Outcomes{Served: 1}},
		"not-found": {&clusterpb.Route{}, "/404", "", &routestatspb.Outcomes{Served: 1}},
		"error":     {&clusterpb.Route{}, "/503", "", &routestatspb.Outcomes{Failed: 1}},
		"reset":     {&clusterpb.Route{}, "/reset", "", &routestatspb.Outcomes{Failed: 1}},
		"aborted":   {&clusterpb.Route{}, "/abort", "", &routestatspb.Outcomes{Failed: 1}},
		"hung":      {&clusterpb.Route{}, "/hang", "", &routestatspb.Outcomes{Served: 1, Failed: 1}},
		"long-poll": {&clusterpb.Route{}, "/hang", "", &routestatspb.Outcomes{}},
		"announced": {&clusterpb.Route{}, "/maintenance", "", &routestatspb.Outcomes{Failed: 1, Maintenance: 1}},
		"no-task":   {&clusterpb.Route{}, "/", "", &routestatspb.Outcomes{Unavailable: 1}},
		"forbidden": {&clusterpb.Route{Allow: []string{"192.0.2.0/24"}}, "/", "", &routestatspb.Outcomes{}},
		"too-large": {&clusterpb.Route{MaxBody: 1}, "/", "large", &routestatspb.Outcomes{}},
		"redirect":  {&clusterpb.Route{Tls: clusterpb.Route_TLS_INTERNAL}, "/", "", &routestatspb.Outcomes{}},
	} {
		r := routeTo(tt.route, backend)
		if host == "no-task" {
			r.Endpoints = nil
		}
		n.put(hostOf(host, r))
		ctx, cancel := context.WithCancel(t.Context())
		requests := uint64(1)
		if host == "hung" {
			send(ctx, n.client(), "http://hung/hang?not-yet", "")
			requests++
		}
		if tt.path == "/hang" {
			time.AfterFunc(3*time.Second, cancel)
		}
		send(ctx, n.client(), "http://"+host+tt.path, tt.body)
		cancel()
		var got *routestatspb.RouteTraffic
		eventually(t, "the request to "+host+" is counted", func() bool {
			all, _ := n.feed.Traffic(t.Context(), time.Hour)
			for _, traffic := range all {
				if traffic.GetHost() == host {
					got = traffic
				}
			}
			return got.GetCounts().GetRequests() >= requests
		})
		if got.GetCounts().GetRequests() != requests || !proto.Equal(got.GetCounts().GetOutcomes(), tt.want) {
			t.Errorf("%s: got %v, want the outcomes %v", host, got, tt.want)
		}
		totals, err := n.feed.Totals(t.Context())
		if i := slices.IndexFunc(totals, func(t routestats.Total) bool { return t.Host == host }); i < 0 || !proto.Equal(totals[i].Counts.GetOutcomes(), tt.want) {
			t.Errorf("%s: got the totals %v, %v; want the outcomes %v", host, totals, err, tt.want)
		}
	}
}

func TestTrafficHasTheHistoryOfARoute(t *testing.T) {
	n := newNode(t)
	n.put(hostOf("shop", routeTo(&clusterpb.Route{}, newTask(t, http.HandlerFunc(respondByPath)))))
	paths := []string{"/", "/404", "/maintenance", "/503"}
	for _, path := range paths {
		send(t.Context(), n.client(), "http://shop"+path, "")
	}
	var all []*routestatspb.RouteTraffic
	eventually(t, "the requests are counted", func() bool {
		all, _ = n.feed.Traffic(t.Context(), time.Hour)
		return len(all) == 1 && all[0].GetCounts().GetRequests() == uint64(len(paths))
	})
	var served, ignored, failed uint64
	for _, p := range all[0].GetHistory().GetPeriods() {
		served, ignored, failed = served+p.GetServed(), ignored+p.GetIgnored(), failed+p.GetFailedUnknown()
	}
	if served != 1 || ignored != 2 || failed != 1 || all[0].GetHistory().GetFailedAge() == nil {
		t.Errorf("got %v", all[0].GetHistory())
	}
}

func respondByPath(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/404":
		w.WriteHeader(http.StatusNotFound)
	case "/maintenance":
		w.Header().Set("Retry-After", "60")
		fallthrough
	case "/503":
		w.WriteHeader(http.StatusServiceUnavailable)
	case "/hang":
		if r.URL.RawQuery == "" {
			<-r.Context().Done()
		}
	case "/abort":
		_, _ = io.WriteString(w, "the start")
		_ = http.NewResponseController(w).Flush()
		fallthrough
	case "/reset":
		panic(http.ErrAbortHandler)
	}
}
