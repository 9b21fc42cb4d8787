package server

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/muster/muster/internal/route/requesthistory"
)

// outcome is what a request shows about the tasks of its route. See routestats.v1.Outcomes.
type outcome int

const (
	outcomeServed outcome = iota
	outcomeFailed
	outcomeUnavailable
	outcomeMaintenance
	outcomeNone
)

const (
	// minHang is how long a client must have waited for its cancellation to count as a failure.
	minHang = 900 * time.Millisecond
	// maxAbort is the age up to which an aborted response counts as a failure. Streams often end that way.
	maxAbort = 5 * time.Second
)

// outcome classifies a finished request. It must be called before the backend is released.
func (x *exchange) outcome(ctx context.Context) outcome {
	switch code := x.out.code; {
	case code == http.StatusServiceUnavailable && x.backend == nil && errors.Is(x.err, errNoBackend):
		return outcomeUnavailable
	case code == http.StatusServiceUnavailable && x.err == nil && x.out.Header().Get("Retry-After") != "":
		return outcomeMaintenance
	case code >= http.StatusInternalServerError:
		return outcomeFailed
	case x.backend == nil:
		return outcomeNone
	case code == 0 && x.hasHung() && x.body.failure() == nil:
		return outcomeFailed
	case code == 0 || x.err != nil: // the client has left, or its body is at fault
		return outcomeNone
	case !x.returned && ctx.Err() == nil && time.Since(x.startedAt) < maxAbort:
		return outcomeFailed
	}
	return outcomeServed
}

// hasHung reports whether a request without a response has waited for a connection, or for longer than usual.
func (x *exchange) hasHung() bool {
	wait := time.Since(x.startedAt)
	return wait >= minHang && (x.backend.suspect() || x.route.waits.isOverdue(x.resource, wait))
}

// addToHistory records a request that depended on the tasks. It must be called before the backend is released.
func (x *exchange) addToHistory(o outcome) {
	r := requesthistory.Request{Client: x.client, Method: x.in.Method, Path: strings.TrimPrefix(x.path(), x.route.prefix())}
	switch code := x.out.code; {
	case o == outcomeNone:
		return
	case o == outcomeUnavailable:
		r.Result = requesthistory.Unavailable
	case o == outcomeMaintenance:
		r.Result = requesthistory.Maintenance
	case o == outcomeFailed && x.backend != nil && x.backend.suspect():
		r.Result = requesthistory.Unreachable
	case o == outcomeFailed:
		r.Result = requesthistory.Failed
	case code == http.StatusBadRequest, code == http.StatusNotFound, code == http.StatusMethodNotAllowed:
		r.Result = requesthistory.Rejected
	}
	x.route.requests.Add(r)
}
