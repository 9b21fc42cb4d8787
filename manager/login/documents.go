package login

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/internal/https"
	"github.com/muster/muster/proto/call"
)

// refetchAfter is how long a provider's response or error is cached. It is short, so that
// publishing or withdrawing a key takes effect quickly.
const refetchAfter = 10 * time.Second

// documents is a caching [http.RoundTripper] for the provider's configuration and keys. It fetches
// each URL once per refetchAfter, with a few retries, regardless of the number of callers. Without this cache,
// go-oidc would refetch the keys for every token that fails verification.
type documents struct {
	client *http.Client

	mu    sync.Mutex
	byURL map[string]*document
}

type document struct {
	stale time.Time
	done  chan struct{} // closed when body and err are set
	body  []byte
	err   error
}

func newDocuments(client *http.Client) *documents {
	return &documents{client: client, byURL: make(map[string]*document)}
}

// RoundTrip implements [http.RoundTripper].
func (d *documents) RoundTrip(r *http.Request) (*http.Response, error) {
	doc := d.get(r.Context(), r.URL.String())
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case <-doc.done:
	}
	if doc.err != nil {
		return nil, doc.err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(doc.body))}, nil
}

func (d *documents) get(ctx context.Context, url string) *document {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(d.byURL, func(_ string, doc *document) bool { return !now.Before(doc.stale) })
	doc := d.byURL[url]
	if doc == nil {
		doc = &document{stale: now.Add(refetchAfter), done: make(chan struct{})}
		d.byURL[url] = doc
		go func() {
			defer close(doc.done)
			// One caller's cancellation must not fail the fetch for the others.
			doc.body, doc.err = d.fetch(context.WithoutCancel(ctx), url)
		}()
	}
	return doc
}

func (d *documents) fetch(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody) //nolint:gosec // the URL comes from the issuer
	if err != nil {
		return nil, err
	}
	return https.Fetch(d.client, request, fetchTimeout)
}

// outageWatch is the transport of one verification. It records transient errors, whose types go-oidc does not keep.
type outageWatch struct {
	next   http.RoundTripper
	failed atomic.Bool
}

// RoundTrip implements [http.RoundTripper].
func (w *outageWatch) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := w.next.RoundTrip(r)
	w.failed.Store(https.IsTransient(err))
	return response, err
}

// mark adds a reason to err if the last request has failed with a transient error.
func (w *outageWatch) mark(err error) error {
	if w.failed.Load() {
		return call.WithReason(err, trust.ReasonIssuerDown)
	}
	return err
}
