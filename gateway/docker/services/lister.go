package services

import (
	"context"
	"io"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/rest"
)

// maxListings limits how many lists are built concurrently. Each needs memory for one page of objects and for a copy of
// its response.
const maxListings = 8

// lister serves the lists that proxies and dashboards poll constantly. Encoding a list is far more expensive than
// sending it, so lister caches the responses.
type lister struct {
	*api
	listings *semaphore.Weighted
	// responses are keyed by URL, and are valid for one state of the cluster.
	responses    cache
	lastNetworks atomic.Pointer[networkSet]
}

// networkSet holds the networks of one state of the cluster.
type networkSet struct {
	decode.Networks
	etag string
}

// listing is one request for a list.
type listing struct {
	*lister
	// etag identifies the state of the cluster. It is empty for a user whose permissions are limited to a scope,
	// because such a user's lists are not cached.
	etag string
}

func newLister(a *api) *lister {
	return &lister{api: a, listings: semaphore.NewWeighted(maxListings)}
}

// serve returns a handler that calls list only if the cluster has changed since the last request for the same URL.
// The handler queries the leader for each request. As a result, a response is never stale, and a node that has lost its
// authorization gets no cached response.
func (s *lister) serve(list func(context.Context, listing, *rest.Call, io.Writer) error) func(context.Context, *rest.Call) error {
	return func(ctx context.Context, c *rest.Call) error {
		etag, err := client.StateETag(ctx, s.services)
		if err != nil {
			return err
		}
		key, w := c.Request.URL.RequestURI(), c.JSONWriter()
		s.responses.advance(etag)
		known, ok := s.responses.get(etag, key)
		if !ok {
			if err := s.listings.Acquire(ctx, 1); err != nil {
				return err
			}
			defer s.listings.Release(1)
			known, ok = s.responses.get(etag, key) // another request may have cached it meanwhile
		}
		if ok {
			_, err := w.Write(known)
			return err
		}
		var rec recording
		if err := list(ctx, listing{s, etag}, c, io.MultiWriter(w, &rec)); err != nil {
			return err
		}
		// The response may be newer than etag if the cluster changed meanwhile. Caching the response is harmless,
		// because no later request uses that etag.
		if !rec.tooLong {
			s.responses.put(etag, key, rec.data)
		}
		return nil
	}
}

// currentNetworks lists the networks once per state of the cluster, because a proxy requests the tasks of each service
// separately.
func (l listing) currentNetworks(ctx context.Context) (decode.Networks, error) {
	if last := l.lastNetworks.Load(); last != nil && last.etag == l.etag {
		return last.Networks, nil
	}
	networks, err := l.networks(ctx)
	if err == nil && l.etag != "" {
		l.lastNetworks.Store(&networkSet{Networks: networks, etag: l.etag})
	}
	return networks, err
}
