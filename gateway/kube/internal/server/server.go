// Package server serves the Kubernetes API over HTTP. The daemon has authenticated each request, and the server calls
// the daemon with the caller's permissions. See ../../DESIGN.md.
package server

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kinds/openapi"
	"github.com/muster/muster/gateway/kube/internal/streams"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

const (
	// maxBody limits a request's body, as in kube-apiserver.
	maxBody = 3 << 20
	// maxReads, maxWrites and maxStreams limit the concurrent requests of each class. Watches are streams.
	maxReads   = 128
	maxWrites  = 32
	maxStreams = 2000
	// maxPerAccount limits the concurrent reads and writes of a service account, so that one pod cannot fill a class.
	maxPerAccount = 8
	// queueTimeout is how long a request waits for its class to have capacity.
	queueTimeout = 10 * time.Second
	// requestTimeout limits every request other than a stream, and each write to a watch.
	requestTimeout = time.Minute
)

// Server is an http.Handler. It serves objects only while Run runs.
type Server struct {
	log     *slog.Logger
	daemon  grpc.ClientConnInterface
	store   kubepb.KubeServiceClient
	cache   *cache.Cache
	streams *streams.Handler
	openAPI http.Handler

	reads, writes, longRunning semaphore
	// stackLocks serialize the writes of a namespace, which would otherwise conflict with each other. A namespace's
	// lock is selected by the hash of the namespace's name.
	stackLocks [64]semaphore
	// accountSlots enforce maxPerAccount. They are selected by the hash of the account's name.
	accountSlots [256]semaphore
	seed         maphash.Seed
	// wakeJanitor makes the janitor bind claims before its next pass.
	wakeJanitor wait.Signal
	tombstones  *tombstones
}

// New returns a server that uses a connection to the daemon's socket, as client.NewConn returns it.
func New(daemon grpc.ClientConnInterface, log *slog.Logger) *Server {
	s := &Server{
		log: log, daemon: daemon, store: kubepb.NewKubeServiceClient(daemon), cache: cache.New(log), openAPI: openapi.Handler(gitVersion),
		reads: make(semaphore, maxReads), writes: make(semaphore, maxWrites), longRunning: make(semaphore, maxStreams), seed: maphash.MakeSeed(),
		wakeJanitor: wait.NewSignal(), tombstones: newTombstones(),
	}
	s.streams = streams.New(daemon, podSource{s.cache})
	for i := range s.stackLocks {
		s.stackLocks[i] = make(semaphore, 1)
	}
	for i := range s.accountSlots {
		s.accountSlots[i] = make(semaphore, maxPerAccount)
	}
	return s
}

// Run follows the cluster's state and runs the janitor until ctx is done.
func (s *Server) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { s.cache.Follow(ctx, s.store) })
	wg.Go(func() { janitor{s}.run(ctx) })
	wg.Go(func() { janitor{s}.restoreRestrictions(ctx) })
	wg.Go(func() { janitor{s}.provisionClaims(ctx) })
	wg.Go(func() { janitor{s}.handOverPorts(ctx) })
	wg.Wait()
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-cache, private")
	if err := s.route(w, r); err != nil {
		writeError(w, err)
	}
}

// route returns an error only if it has written no response. The same holds for all handlers.
func (s *Server) route(w http.ResponseWriter, r *http.Request) error {
	path := strings.TrimSuffix(r.URL.Path, "/")
	switch path {
	case "/healthz", "/livez", "/readyz":
		return s.serveHealth(w, path)
	case "/version":
		return writeJSON(w, http.StatusOK, serverVersion())
	}
	credential := r.Header.Get(kubename.CredentialHeader)
	if credential == "" {
		return apierrors.NewUnauthorized("Unauthorized")
	}
	ctx := call.AsPerson(r.Context(), credential, r.Header.Get(kubename.AddrHeader))
	if req := s.parseScrape(w, r, path); req != nil {
		return s.serveResource(ctx, req)
	}
	version, rest, ok := splitPath(path)
	if !ok || len(rest) == 0 {
		return s.servePath(ctx, &request{Request: r, w: w}, path)
	}
	req, err := parseRequest(w, r, version, rest)
	if err != nil {
		return err
	}
	return s.serveResource(ctx, req)
}

func (s *Server) serveResource(ctx context.Context, r *request) error {
	if err := r.checkImpersonation(); err != nil {
		return err
	}
	return r.explain(s.admit(ctx, r))
}

// servePath serves the paths that are not resources.
func (s *Server) servePath(ctx context.Context, r *request, path string) error {
	if err := cmp.Or(r.checkImpersonation(), s.authorizePath(ctx, r)); err != nil {
		return err
	}
	if strings.HasPrefix(path, "/openapi/") {
		s.openAPI.ServeHTTP(r.w, r.Request)
		return nil
	}
	if path == metricsPath && r.Method == http.MethodGet {
		s.ownMetrics().Serve(r.w)
		return nil
	}
	return serveDiscovery(r.w, r.Request, path)
}

func (s *Server) serveHealth(w http.ResponseWriter, path string) error {
	ready := false
	s.cache.Read(func(state cache.Snapshot) { ready = state.Index > 0 })
	if path != "/livez" && !ready {
		return apierrors.NewServiceUnavailable("the manager's state has not been read yet")
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, "ok")
	return nil
}

// admit applies the limits on concurrency and time, and serves the request.
func (s *Server) admit(ctx context.Context, r *request) error {
	class := s.writes
	switch {
	case r.verb == verbWatch || r.isStream():
		class = s.longRunning
	case r.verb == verbGet || r.verb == verbList || r.resource.Group == authorizationGroup:
		class = s.reads
	}
	queued, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	limits := []semaphore{class}
	if _, isPod := r.account(); isPod && class != s.longRunning {
		limits = []semaphore{s.accountSlots[maphash.String(s.seed, r.user())%uint64(len(s.accountSlots))], class}
	}
	for _, limit := range limits {
		if limit.acquire(queued) != nil {
			return apierrors.NewTooManyRequests("Too many requests, please try again later.", 1)
		}
		defer limit.release()
	}
	if class != s.longRunning {
		ctx, cancel = context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		// The deadlines keep a stalled client from occupying a request slot. The write deadline is later, so that a
		// timeout can still be reported.
		conn := http.NewResponseController(r.w)
		_ = conn.SetReadDeadline(time.Now().Add(requestTimeout))
		_ = conn.SetWriteDeadline(time.Now().Add(requestTimeout + queueTimeout))
	}
	if err := s.authorizeAccount(ctx, r, r.action()); err != nil {
		return err
	}
	return s.dispatch(ctx, r)
}

func (s *Server) dispatch(ctx context.Context, r *request) error {
	switch {
	case r.resource.Plural == tokenReviews:
		return s.reviewToken(r) //nolint:contextcheck // ctx carries the caller's identity
	case r.resource.Group == authorizationGroup || r.resource.Group == authenticationGroup:
		return s.review(ctx, r)
	case r.verb == verbWatch:
		return s.watch(ctx, r)
	case r.kubeletPath != "":
		return s.serveScrape(ctx, r)
	}
	var scope scope
	var err error
	if !r.isCreation() { // put handles the authorization of a creation
		scope, err = s.authorize(ctx, r)
	}
	switch {
	case err != nil:
		return err
	case r.resource.Group == metricsGroup:
		return s.serveMetrics(ctx, r)
	case r.isStream():
		return s.serveStream(ctx, r)
	case r.verb == verbGet:
		return s.get(r)
	case r.verb == verbList:
		return s.list(r, scope)
	case r.subresource == "eviction":
		err = s.evict(ctx, r)
	case r.verb == verbDelete:
		err = s.delete(ctx, r)
		// Every user may read the objects without a namespace, so "not found" reveals nothing. Helm needs that response
		// to uninstall a chart whose ClusterRole the user was not allowed to create.
		if r.stack() == "" && apierrors.IsNotFound(err) {
			return err
		}
	case r.verb == verbDeleteCollection:
		err = s.deleteCollection(ctx, r)
	default:
		err = s.put(ctx, r)
	}
	// A write that failed early has not reached the leader's permission check. Check the permission here, because a
	// missing permission takes precedence over other errors.
	if err != nil && !isDenied(err) && statusOf(err).Code < http.StatusInternalServerError {
		if denied := s.checkWrite(ctx, r.resource, r.stack()); isDenied(denied) {
			return denied
		}
	}
	return err
}

// lockStack waits until no other write of this server holds the stack's lock, and takes the lock.
func (s *Server) lockStack(ctx context.Context, stack string) (unlock func(), err error) {
	lock := s.stackLocks[maphash.String(s.seed, stack)%uint64(len(s.stackLocks))]
	return lock.release, lock.acquire(ctx)
}

// stackOf returns the stack that an object belongs to.
func stackOf(resource, namespace, name string) string {
	if resource == kinds.Namespaces {
		return name
	}
	return namespace
}

type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }
