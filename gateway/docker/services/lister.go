package services

import (
	"context"
	"crypto/sha256"
	"io"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// maxListings limits how many lists are built concurrently. Each needs memory for one page of objects and for a copy of
// its response.
const maxListings = 8

// lister serves the lists that proxies and dashboards poll constantly. Encoding a list is far more expensive than
// sending it, so lister caches both responses and their elements.
type lister struct {
	socket   *api
	leader   LeaderReads
	listings *semaphore.Weighted
	// responses are keyed by URL, and are valid for one state of the cluster.
	responses cache
	// elements are keyed by the digest of their object, and stay valid as long as the digest of the networks is
	// unchanged.
	elements     cache
	lastNetworks atomic.Pointer[networkSet]
}

// networkSet holds the networks of one state of the cluster.
type networkSet struct {
	decode.Networks
	etag, digest string
}

// listing is one request for a list.
type listing struct {
	*lister
	*api
	// etag identifies the state of the cluster. It is empty for a user whose permissions are limited to a scope,
	// because such a user's lists are not cached.
	etag string
}

func newLister(socket *api, leader LeaderReads) *lister {
	return &lister{socket: socket, leader: leader, listings: semaphore.NewWeighted(maxListings)}
}

// begin queries the leader for each request. As a result, a response is never stale, and a node that has lost its
// authorization gets no cached response.
func (s *lister) begin(ctx context.Context) (l listing, err error) {
	l = listing{lister: s, api: s.socket}
	if s.leader != nil {
		if conn := s.leader(ctx); conn != nil {
			l.api = newAPI(conn)
		}
	}
	l.etag, err = client.StateETag(ctx, l.services)
	return l, err
}

// serve returns a handler that calls list only if the cluster has changed since the last request for the same URL.
func (s *lister) serve(list func(context.Context, listing, *rest.Call, io.Writer) error) func(context.Context, *rest.Call) error {
	return func(ctx context.Context, c *rest.Call) error {
		l, err := s.begin(ctx)
		if err != nil {
			return err
		}
		key, w := c.Request.URL.RequestURI(), c.JSONWriter()
		s.responses.advance(l.etag)
		known, ok := s.responses.get(l.etag, key)
		if !ok {
			if err := s.listings.Acquire(ctx, 1); err != nil {
				return err
			}
			defer s.listings.Release(1)
			known, ok = s.responses.get(l.etag, key) // another request may have cached it meanwhile
		}
		if ok {
			_, err := w.Write(known)
			return err
		}
		var rec recording
		if err := list(ctx, l, c, io.MultiWriter(w, &rec)); err != nil {
			return err
		}
		// The response may be newer than etag if the cluster changed meanwhile. Caching the response is harmless,
		// because no later request uses that etag.
		if !rec.tooLong {
			s.responses.put(l.etag, key, rec.data)
		}
		return nil
	}
}

// cachedArray is a JSON array whose elements are converted and encoded only if they have changed.
type cachedArray struct {
	*rest.Array
	elements *cache
	networks *networkSet
}

func (l listing) newArray(ctx context.Context, w io.Writer) (cachedArray, error) {
	networks := l.lastNetworks.Load()
	if networks == nil || networks.etag != l.etag {
		all, err := l.listNetworks(ctx)
		if err != nil {
			return cachedArray{}, err
		}
		networks = &networkSet{Networks: decode.NewNetworks(all), etag: l.etag}
		if networks.digest, err = digest(&controlpb.ListNetworksResponse{Networks: all}); err != nil {
			return cachedArray{}, err
		}
		if l.etag != "" {
			l.elements.advance(networks.digest)
			l.lastNetworks.Store(networks)
		}
	}
	return cachedArray{rest.NewArray(w), &l.elements, networks}, nil
}

// add appends an object in Docker's format. show must be pure, and must be the same function for all objects of a type.
func add[M proto.Message, D any](a cachedArray, object M, show func(M, decode.Networks) D) error {
	key, err := digest(object)
	if err != nil {
		return err
	}
	encoded, ok := a.elements.get(a.networks.digest, key)
	if !ok {
		if encoded, err = rest.Encode(new(show(object, a.networks.Networks))); err != nil {
			return err
		}
		a.elements.put(a.networks.digest, key, encoded)
	}
	return a.AddEncoded(encoded)
}

// digest identifies the type and content of a message.
func digest(m proto.Message) (string, error) {
	wire, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	sum := sha256.Sum256(wire)
	return string(proto.MessageName(m).Name()) + string(sum[:]), err
}
