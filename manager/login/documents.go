package login

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"
)

// refetchAfter is how long a provider's response or error is cached. It is short, so that
// publishing or withdrawing a key takes effect quickly.
const refetchAfter = 10 * time.Second

// documents is a caching [http.RoundTripper] for the provider's configuration and keys. It fetches
// each URL at most once per refetchAfter, regardless of the number of callers. Without this cache, go-oidc would
// refetch the keys for every token that fails verification.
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

//nolint:gosec // the URL comes from the issuer, so callers cannot influence it
func (d *documents) fetch(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := d.client.Do(request)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // unwrapped to omit the URL, which the calling HTTP client adds again
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d", response.StatusCode)
	}
	return io.ReadAll(response.Body)
}
