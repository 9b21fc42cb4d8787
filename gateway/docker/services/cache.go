package services

import (
	"context"
	"io"
	"sync"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
)

const (
	// cacheBytes limits the cache size: about 2,000 services and as many tasks.
	cacheBytes = 4 << 20
	// entryBytes is the overhead charged per entry, in addition to its key and response.
	entryBytes = 128
	// maxListings limits how many lists are built concurrently. Each needs memory for one page of objects
	// and for a copy of its response.
	maxListings = 8
)

// cached returns a handler that serves from the cache while the cluster state is unchanged. Proxies and dashboards
// constantly poll the same long lists, and encoding a list is far more expensive than sending it. Each request still
// queries the leader, so a response is never stale, and a node that has lost its authorization gets no cached response.
func (a *api) cached(list func(context.Context, *rest.Call, io.Writer) error) func(context.Context, *rest.Call) error {
	return func(ctx context.Context, c *rest.Call) error {
		etag, err := client.StateETag(ctx, a.services)
		if err != nil {
			return err
		}
		key, w := c.Request.URL.RequestURI(), c.JSONWriter()
		a.lists.advance(etag)
		known, ok := a.lists.get(etag, key)
		if !ok {
			if err := a.listings.Acquire(ctx, 1); err != nil {
				return err
			}
			defer a.listings.Release(1)
			known, ok = a.lists.get(etag, key) // another request may have cached it meanwhile
		}
		if ok {
			_, err := w.Write(known)
			return err
		}
		var answer recording
		if err := list(ctx, c, io.MultiWriter(w, &answer)); err != nil {
			return err
		}
		// The response may be newer than etag if the cluster changed meanwhile. Caching it is harmless,
		// because no later request uses that etag.
		if !answer.tooLong {
			a.lists.put(etag, key, answer.data)
		}
		return nil
	}
}

// cache holds responses built from one version of the cluster state.
type cache struct {
	mu      sync.Mutex
	etag    string
	answers map[string][]byte
	bytes   int
}

// advance drops the cached responses if etag has changed.
func (c *cache) advance(etag string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if etag != c.etag {
		c.etag, c.answers, c.bytes = etag, make(map[string][]byte), 0
	}
}

func (c *cache) get(etag, key string) (answer []byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	answer, ok = c.answers[key]
	return answer, ok && etag == c.etag
}

// put stores a response, clearing the cache first if it is full. Nothing is cached if the leader
// returns no etag.
func (c *cache) put(etag, key string, answer []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := entryBytes + len(key) + len(answer)
	if _, known := c.answers[key]; known || etag == "" || etag != c.etag || size > cacheBytes {
		return
	}
	if c.bytes+size > cacheBytes {
		c.answers, c.bytes = make(map[string][]byte), 0
	}
	c.answers[key] = answer
	c.bytes += size
}

// recording buffers the data written to it, unless the data would not fit in the cache.
type recording struct {
	data    []byte
	tooLong bool
}

func (r *recording) Write(p []byte) (int, error) {
	if r.tooLong || len(r.data)+len(p) > cacheBytes {
		r.data, r.tooLong = nil, true
	} else {
		r.data = append(r.data, p...)
	}
	return len(p), nil
}
