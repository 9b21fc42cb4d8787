package server

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
)

var errClosedTwice = errors.New("the task closed two connections without a response")

// deliveriesKey is the context key of a request's delivery counter.
type deliveriesKey struct{}

// countDeliveries returns a copy of the request, and a counter of the connections that it has been written to. The
// error of http.Transport cannot show that: the transport repeats requests, and returns only its last error.
func countDeliveries(r *http.Request) (*http.Request, *atomic.Int32) {
	count := new(atomic.Int32)
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: func() { count.Add(1) }})
	return r.WithContext(context.WithValue(ctx, deliveriesKey{}, count)), count
}

// limitDeliveries makes a transport repeat a request at most once. Otherwise the transport would try each of its idle
// connections, and one request could crash every worker process of a task. Proxy is the only hook that can abort an
// attempt before it starts.
func limitDeliveries(t *http.Transport) {
	t.Proxy = func(r *http.Request) (direct *url.URL, err error) {
		switch count, counted := r.Context().Value(deliveriesKey{}).(*atomic.Int32); {
		case !counted || count.Load() == 0:
		case count.Load() == 1:
			t.CloseIdleConnections() // the task may be closing those too
		default:
			err = errClosedTwice
		}
		return direct, err
	}
}
