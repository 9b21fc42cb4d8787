package server

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestRequestForAServiceAtZeroWaitsUntilItsRouteIsGoneOrAMinute(t *testing.T) {
	for removedAfter, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			h, asleep := newHandler(nil, nil), routeTo(&clusterpb.Route{Path: "/", Exact: true})
			asleep.OnDemand = true
			h.apply(&Update{}, []*dispatchpb.MeshHost{hostOf("*", asleep)})
			first, w, start := h.table.Load(), httptest.NewRecorder(), time.Now()
			time.AfterFunc(removedAfter, func() { h.apply(&Update{}, nil) })
			h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
			if took := time.Since(start); w.Code != http.StatusServiceUnavailable || took != want {
				t.Errorf("got %d after %v, want 503 after %v", w.Code, took, want)
			}
			if left := h.waiting.services(); len(left) > 0 {
				t.Errorf("%v would still be woken", left)
			}
			if s := first.stats(); len(s) != 1 || s[0].Path != "=/" || s[0].Responses[5] != 1 {
				t.Errorf("the statistics are %+v", s)
			}
		})
	}
}
