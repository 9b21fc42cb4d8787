package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	trafficpb "github.com/muster/muster/proto/traffic/v1"
)

const (
	// maxSamples is the number of responses that are kept for each version of a service. It is enough to tell 10 % of
	// errors from 3 %, and limits the memory of a version to 16 KiB.
	maxSamples = 512
	// maxVersions is the number of versions that are kept for each service.
	maxVersions = 4
	// sampleLifetime is how long the samples of an idle service are kept. It exceeds the longest bake time.
	sampleLifetime = 25 * time.Hour
	// patientWait is the time after which a client that leaves without a response is recorded. Whether that counts against
	// the task is the leader's decision.
	patientWait = time.Second
	// maxOpenBody is the largest body of a request that is reported while it waits. The client may be the cause of a
	// longer upload's wait.
	maxOpenBody = 64 << 10
)

// version identifies the spec of a task. It is the zero value for a server that is not a task.
type version struct {
	serviceID   string
	specVersion uint64
}

// sample is the outcome of one request to a task. at and startedAt are relative to samples.start.
type sample struct {
	at, startedAt               time.Duration
	client, resource            uint32
	port, status                uint16
	failed, rejected, abandoned bool
	static                      bool
}

func (s sample) message(specVersion uint64, now time.Duration) *trafficpb.Sample {
	millis := func(d time.Duration) uint32 { return uint32(min(max(d.Milliseconds(), 0), math.MaxUint32)) }
	return &trafficpb.Sample{
		SpecVersion: specVersion, AgeMillis: millis(now - s.at), WaitMillis: millis(s.at - s.startedAt), Client: s.client, Resource: s.resource,
		Port: uint32(s.port), Status: uint32(s.status), Failed: s.failed, Rejected: s.rejected, Abandoned: s.abandoned,
		StaticFile: s.static,
	}
}

// openRequest is a request that waits for its response.
type openRequest struct {
	version version
	sample  sample
}

// ring holds the latest samples of one version.
type ring struct {
	specVersion uint64
	samples     []sample
	// count is the number of samples ever added. usedAt is the time of the last.
	count  int
	usedAt time.Duration
}

func (r *ring) add(s sample) {
	if len(r.samples) < maxSamples {
		r.samples = append(r.samples, s)
	} else {
		r.samples[r.count%maxSamples] = s
	}
	r.count++
	r.usedAt = s.at
}

// samples records the latest responses of each service by version, for the traffic check of a rollout. They outlive the
// tasks, because a new version is also compared with one that has stopped.
type samples struct {
	start time.Time

	mu        sync.Mutex
	byService map[string][]*ring
	open      map[*exchange]openRequest
	sweptAt   time.Duration
}

func newSamples() *samples {
	return &samples{start: time.Now(), byService: make(map[string][]*ring), open: make(map[*exchange]openRequest)}
}

func (s *samples) add(v version, outcome sample) {
	outcome.at = time.Since(s.start)
	s.mu.Lock()
	defer s.mu.Unlock()
	rings := s.byService[v.serviceID]
	if i := slices.IndexFunc(rings, func(r *ring) bool { return r.specVersion == v.specVersion }); i >= 0 {
		rings[i].add(outcome)
		return
	}
	if len(rings) == maxVersions {
		oldest := slices.MinFunc(rings, func(a, b *ring) int { return cmp.Compare(a.usedAt, b.usedAt) })
		rings = slices.DeleteFunc(rings, func(r *ring) bool { return r == oldest })
	}
	first := &ring{specVersion: v.specVersion}
	first.add(outcome)
	s.byService[v.serviceID] = append(rings, first)
	s.sweepLocked(outcome.at)
}

// sweepLocked drops the services that have had no request for sampleLifetime. It does so at most once an hour.
func (s *samples) sweepLocked(now time.Duration) {
	if now-s.sweptAt < time.Hour {
		return
	}
	s.sweptAt = now
	maps.DeleteFunc(s.byService, func(_ string, rings []*ring) bool {
		return !slices.ContainsFunc(rings, func(r *ring) bool { return now-r.usedAt < sampleLifetime })
	})
}

// of returns the samples of all versions of a service, and the oldest of their open requests.
func (s *samples) of(serviceID string) (all []*trafficpb.Sample) {
	s.mu.Lock()
	var rings []ring
	for _, r := range s.byService[serviceID] {
		rings = append(rings, ring{specVersion: r.specVersion, samples: slices.Clone(r.samples)})
	}
	open := make(map[uint64][]sample)
	for _, r := range s.open {
		if r.version.serviceID == serviceID {
			open[r.version.specVersion] = append(open[r.version.specVersion], r.sample)
		}
	}
	s.mu.Unlock()
	now := time.Since(s.start)
	for _, r := range rings {
		for _, one := range r.samples {
			all = append(all, one.message(r.specVersion, now))
		}
	}
	for specVersion, waiting := range open {
		slices.SortFunc(waiting, func(a, b sample) int { return cmp.Compare(a.startedAt, b.startedAt) })
		for _, one := range waiting[:min(len(waiting), maxSamples)] {
			one.at = now
			message := one.message(specVersion, now)
			message.Open = true
			all = append(all, message)
		}
	}
	return all
}

// request returns the part of a sample that is known before the response. The exchange must have a backend.
func (x *exchange) request() sample {
	address := clientOf(x.client).As16()
	return sample{
		startedAt: x.startedAt.Sub(x.samples.start),
		client:    uint32(xxhash.Sum64(address[:])),
		resource:  x.resource,
		port:      x.backend.addr.Port(),
		static:    isStaticFile(x.path()),
	}
}

// isStaticFile reports whether a path has the extension of a file that pages load. Builds often put a hash into such names.
func isStaticFile(name string) bool {
	switch path.Ext(name) {
	case ".js", ".mjs", ".css", ".map", ".wasm", ".woff", ".woff2", ".ttf", ".otf", ".eot",
		".png", ".jpg", ".jpeg", ".gif", ".svg", ".webp", ".avif", ".ico":
		return true
	}
	return false
}

// sendTracked sends the request to its backend, and lists it as open meanwhile. A version that hangs has no other samples.
func (x *exchange) sendTracked(r *http.Request) (*http.Response, error) {
	if x.backend.version.serviceID == "" || x.in.ContentLength < 0 || x.in.ContentLength > maxOpenBody {
		return x.sendOnce(r)
	}
	s, open := x.samples, openRequest{x.backend.version, x.request()}
	s.mu.Lock()
	s.open[x] = open
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, x)
	}()
	return x.sendOnce(r)
}

// sample records the result of sending the request to its task, unless the client is at fault.
func (x *exchange) sample(ctx context.Context, response *http.Response, err error) {
	abandoned := err != nil && errors.Is(ctx.Err(), context.Canceled)
	switch {
	case x.backend == nil || x.backend.version.serviceID == "":
		return
	case err != nil && x.body.failure() != nil:
		return
	case abandoned && (x.uploading() || time.Since(x.startedAt) < patientWait):
		return
	}
	outcome := x.request()
	outcome.failed, outcome.abandoned = err != nil, abandoned
	if err == nil {
		outcome.status = uint16(response.StatusCode)
		outcome.failed = response.StatusCode >= http.StatusInternalServerError
		outcome.rejected = response.StatusCode/100 == 4 || x.redirectsToItself(response)
	}
	x.samples.add(x.backend.version, outcome)
}

// redirectsToItself reports whether a response sends the client to the URL that it has requested. That is an endless loop,
// unless the method changes or the client gets a cookie.
func (x *exchange) redirectsToItself(response *http.Response) bool {
	location := response.Header.Get("Location")
	if response.StatusCode/100 != 3 || location == "" || x.in.Method != http.MethodGet || len(response.Header["Set-Cookie"]) > 0 {
		return false
	}
	own := *x.in.URL
	own.Scheme, own.Host = "http", x.in.Host
	if x.secure {
		own.Scheme = "https"
	}
	target, err := own.Parse(location)
	return err == nil && target.String() == own.String()
}
