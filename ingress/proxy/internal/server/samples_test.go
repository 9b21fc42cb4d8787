package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestResponsesOfTasksAreSampled(t *testing.T) {
	t.Parallel()
	task := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/error":
			w.WriteHeader(http.StatusInternalServerError)
		case "/missing":
			w.WriteHeader(http.StatusNotFound)
		case "/reset":
			panic(http.ErrAbortHandler)
		}
	}))
	defer task.Close()
	at := netip.MustParseAddrPort(task.Listener.Addr().String())
	for path, want := range map[string]string{
		"/": "[7 false false]", "/error": "[7 true false]", "/reset": "[7 true false]", "/missing": "[7 false true]", "/admin": "[]",
	} {
		open, closed := routeTo(&clusterpb.Route{}), routeTo(&clusterpb.Route{Path: "/admin", Allow: []string{"10.0.0.0/8"}})
		open.Endpoints = []*dispatchpb.MeshEndpoint{{TaskId: "t", Addresses: []string{at.Addr().String()}, Target: uint32(at.Port()), ServiceId: "web", SpecVersion: 7}}
		closed.Endpoints = open.GetEndpoints()
		h := newHandler(nil, nil)
		h.apply(&Update{}, []*dispatchpb.MeshHost{hostOf("*", closed, open)})
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		h.apply(&Update{}, nil) // the samples outlive the task
		got := []string{}
		for _, s := range h.samples.of("web") {
			got = append(got, fmt.Sprint(s.GetSpecVersion(), s.GetFailed(), s.GetRejected()))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: the samples are %v, want %s", path, got, want)
		}
	}
}

func TestClientThatLeavesCountsOnlyAfterWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		x := &exchange{handler: newHandler(nil, nil), in: httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), startedAt: time.Now()}
		x.backend = newBackend(backendKey{version: version{"web", 1}})
		for want := range 2 {
			x.sample(ctx, nil, errors.New("canceled"))
			if got := x.samples.of("web"); len(got) != want || want > 0 && !got[0].GetFailed() {
				t.Errorf("after %s, the samples are %v", time.Since(x.startedAt), got)
			}
			time.Sleep(patientWait)
		}
	})
}

func TestSamplesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSamples()
		for v := range uint64(2 * maxVersions) {
			for range 2 * maxSamples {
				time.Sleep(time.Millisecond)
				s.add(version{"web", v}, sample{})
			}
		}
		all := s.of("web")
		if len(all) != maxVersions*maxSamples {
			t.Errorf("%d samples are kept", len(all))
		}
		for _, one := range all {
			if newer := 2*maxVersions - 1 - one.GetSpecVersion(); newer >= maxVersions || uint64(one.GetAgeMillis()) >= (2*newer+1)*maxSamples {
				t.Fatalf("%v is not among the latest", one)
			}
		}
		time.Sleep(sampleLifetime)
		if s.add(version{"api", 1}, sample{}); len(s.of("web")) > 0 || len(s.of("api")) != 1 {
			t.Error("the samples of an idle service were not dropped")
		}
	})
}

// sampledHandler returns a handler whose only route leads to a task with the given behavior.
func sampledHandler(t *testing.T, serve http.HandlerFunc) *handler {
	t.Helper()
	task := httptest.NewServer(serve)
	t.Cleanup(task.Close)
	at, r := netip.MustParseAddrPort(task.Listener.Addr().String()), routeTo(&clusterpb.Route{})
	r.Endpoints = []*dispatchpb.MeshEndpoint{{TaskId: "t", Addresses: []string{at.Addr().String()}, Target: uint32(at.Port()), ServiceId: "web", SpecVersion: 7}}
	h := newHandler(nil, nil)
	h.apply(&Update{}, []*dispatchpb.MeshHost{hostOf("*", r)})
	return h
}

func TestRequestIsReportedWhileItWaits(t *testing.T) {
	t.Parallel()
	var h *handler
	h = sampledHandler(t, func(http.ResponseWriter, *http.Request) {
		if got := h.samples.of("web"); len(got) != 1 || !got[0].GetOpen() || got[0].GetSpecVersion() != 7 {
			t.Errorf("during the request, the samples are %v", got)
		}
	})
	h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	if got := h.samples.of("web"); len(got) != 1 || got[0].GetOpen() || got[0].GetStatus() != http.StatusOK {
		t.Errorf("after the request, the samples are %v", got)
	}
}

func TestRedirectLoopIsRejected(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		method, location, cookie string
		want                     bool
	}{
		{http.MethodGet, "/a?b", "", true},
		{http.MethodGet, "http://example.com/a?b", "", true},
		{http.MethodGet, "https://example.com/a?b", "", false},
		{http.MethodGet, "/login", "", false},
		{http.MethodGet, "/a?b", "session=1", false},
		{http.MethodPost, "/a?b", "", false},
	} {
		h := sampledHandler(t, func(w http.ResponseWriter, _ *http.Request) {
			if tt.cookie != "" {
				w.Header().Set("Set-Cookie", tt.cookie)
			}
			w.Header().Set("Location", tt.location)
			w.WriteHeader(http.StatusFound)
		})
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), tt.method, "/a?b", nil))
		if got := h.samples.of("web"); len(got) != 1 || got[0].GetRejected() != tt.want {
			t.Errorf("%+v: the samples are %v", tt, got)
		}
	}
}

func TestStaticFilesAreMarked(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]bool{
		"/assets/a1-9f3c.js": true, "/main.css?v=2": true, "/": false, "/index.html": false, "/users.json": false, "/a.js/edit": false,
	} {
		h := sampledHandler(t, http.NotFound)
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil))
		if got := h.samples.of("web"); len(got) != 1 || got[0].GetStaticFile() != want {
			t.Errorf("%s: the samples are %v", target, got)
		}
	}
}
