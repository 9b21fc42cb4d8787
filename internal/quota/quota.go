// Package quota limits the use of a resource, in total and per source, so that one source cannot
// starve the others.
package quota

import (
	"net"
	"sync"
)

// Quota limits the number of units in use. It is safe for concurrent use.
type Quota struct {
	total, each int

	mu     sync.Mutex
	sum    int
	source map[string]int
}

// New returns a quota with the given total and per-source limits.
func New(total, each int) *Quota {
	return &Quota{total: total, each: each, source: make(map[string]int)}
}

// Take acquires one unit for a source, unless a limit is reached. The returned function frees the unit
// and is idempotent.
func (q *Quota) Take(source string) (release func(), ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sum >= q.total || q.source[source] >= q.each {
		return nil, false
	}
	q.sum++
	q.source[source]++
	return sync.OnceFunc(func() { q.releaseUnit(source) }), true
}

func (q *Quota) releaseUnit(source string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sum--
	if q.source[source]--; q.source[source] == 0 {
		delete(q.source, source)
	}
}

// Source returns the quota key of a connection: its remote address without the port.
func Source(conn net.Conn) string {
	addr := conn.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
