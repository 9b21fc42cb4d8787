package services

import (
	"context"
	"io"
	"sync"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/dockerapi/rest"
)

const (
	// cacheBytes bounds the cache: about 2,000 services and as many tasks.
	cacheBytes = 4 << 20
	// entryBytes is what an entry is charged beside its key and its answer.
	entryBytes = 128
	// maxListings is how many lists are made at a time, each with a page and a recording.
	maxListings = 8
)

// cached returns a handler that answers from the cache for as long as nothing in the
// cluster has changed. Proxies and dashboards poll the same long lists all day, and
// encoding one costs many times more than sending it. Each request still asks the
// leader, so no answer is stale, and none goes to a node that has lost the right to it.
func (a *api) cached(list func(context.Context, *rest.Call, io.Writer) error) func(context.Context, *rest.Call) error {
	return func(ctx context.Context, c *rest.Call) error {
		etag, err := command.StateETag(ctx, a.services)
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
			known, ok = a.lists.get(etag, key) // another request may have made it meanwhile
		}
		if ok {
			_, err := w.Write(known)
			return err
		}
		var answer recording
		if err := list(ctx, c, io.MultiWriter(w, &answer)); err != nil {
			return err
		}
		// If the cluster has changed meanwhile, nobody asks with this etag again.
		if !answer.tooLong {
			a.lists.put(etag, key, answer.data)
		}
		return nil
	}
}

// cache holds answers that were made from one state of the cluster.
type cache struct {
	mu      sync.Mutex
	etag    string
	answers map[string][]byte
	bytes   int
}

// advance drops the answers of another state.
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

// put starts anew when the cache is full. A leader that gives no etag gets no caching.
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

// recording keeps what is written to it, unless that would not fit into the cache.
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
