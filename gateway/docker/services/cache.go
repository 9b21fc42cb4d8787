package services

import "sync"

const (
	// cacheBytes limits the cache size: about 2,000 services and as many tasks.
	cacheBytes = 4 << 20
	// entryBytes is the overhead charged per entry, in addition to its key and response.
	entryBytes = 128
)

// cache holds responses built from one version of the cluster state.
type cache struct {
	mu        sync.Mutex
	etag      string
	responses map[string][]byte
	bytes     int
}

// advance drops the cached responses if etag has changed.
func (c *cache) advance(etag string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if etag != c.etag {
		c.etag, c.responses, c.bytes = etag, make(map[string][]byte), 0
	}
}

func (c *cache) get(etag, key string) (response []byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	response, ok = c.responses[key]
	return response, ok && etag == c.etag
}

// put stores a response, clearing the cache first if it is full. Nothing is cached if the leader
// returns no etag.
func (c *cache) put(etag, key string, response []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := entryBytes + len(key) + len(response)
	if _, known := c.responses[key]; known || etag == "" || etag != c.etag || size > cacheBytes {
		return
	}
	if c.bytes+size > cacheBytes {
		c.responses, c.bytes = make(map[string][]byte), 0
	}
	c.responses[key] = response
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
