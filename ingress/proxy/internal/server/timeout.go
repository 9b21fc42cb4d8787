package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

var errTimeout = errors.New("the service did not respond in time")

// responseTimer cancels a request whose task makes no progress. It does not run while the proxy waits for the client's
// body, so a slow upload does not count.
type responseTimer struct {
	limit time.Duration

	mu    sync.Mutex
	timer *time.Timer // nil once the response has begun
}

func (t *responseTimer) set(running bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.timer == nil:
	case running:
		t.timer.Reset(t.limit)
	default:
		t.timer.Stop()
	}
}

func (t *responseTimer) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer.Stop()
	t.timer = nil
}

// timedBody pauses a responseTimer during each read.
type timedBody struct {
	io.ReadCloser
	timer *responseTimer
}

// Read implements io.Reader.
func (b timedBody) Read(p []byte) (int, error) {
	b.timer.set(false)
	defer b.timer.set(true)
	return b.ReadCloser.Read(p)
}

// roundTripWithin is like roundTrip, but fails with errTimeout if the task neither reads the request nor begins its
// response for the given time. 0 means no limit.
func (b *backend) roundTripWithin(r *http.Request, limit time.Duration) (*http.Response, error) {
	if limit == 0 {
		return b.roundTrip(r)
	}
	// The context must outlive this call, for the response's body. It ends with the client's request.
	ctx, cancel := context.WithCancelCause(r.Context())
	t := &responseTimer{limit: limit, timer: time.AfterFunc(limit, func() { cancel(errTimeout) })}
	defer t.end()
	if r = r.WithContext(ctx); r.Body != nil {
		r.Body = timedBody{r.Body, t}
	}
	response, err := b.roundTrip(r)
	if err != nil && errors.Is(context.Cause(ctx), errTimeout) {
		return nil, errTimeout
	}
	return response, err
}
