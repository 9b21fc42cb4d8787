package server

import (
	"cmp"
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"golang.org/x/time/rate"

	"github.com/muster/muster/internal/route/routeopt"
)

const (
	// maxBuckets limits the clients that are counted, on all routes together. The least recently seen client is evicted,
	// so a client that keeps sending stays limited.
	maxBuckets = 50_000
	// clientBitsIPv6 is the prefix that counts as one client, because a host can choose any address in it.
	clientBitsIPv6 = 64
)

// bucketKey identifies a client of a route. A route gets new buckets when its limit changes.
type bucketKey struct {
	route  *counters
	limit  rate.Limit
	burst  int
	client netip.Addr
}

// buckets has a token bucket for each recent client of the routes with a rate limit.
type buckets struct {
	mu     sync.Mutex
	recent *simplelru.LRU[bucketKey, *rate.Limiter]
}

func newBuckets() *buckets {
	recent, _ := simplelru.NewLRU[bucketKey, *rate.Limiter](maxBuckets, nil) // fails only for a size of 0
	return &buckets{recent: recent}
}

// clientOf returns the address that stands for the client with the given address.
func clientOf(a netip.Addr) netip.Addr {
	if a.Is6() {
		return netip.PrefixFrom(a, clientBitsIPv6).Masked().Addr()
	}
	return a
}

// take counts a request. It returns 0, or the time until the client may send one.
func (b *buckets) take(r *route, client netip.Addr, now time.Time) time.Duration {
	client = clientOf(client)
	perSecond := float64(r.spec.GetRateLimit()) / routeopt.RatePeriod(r.spec).Seconds()
	key := bucketKey{r.counters, rate.Limit(perSecond), int(cmp.Or(r.spec.GetRateBurst(), r.spec.GetRateLimit())), client}
	b.mu.Lock()
	defer b.mu.Unlock()
	bucket, ok := b.recent.Get(key)
	if !ok {
		bucket = rate.NewLimiter(key.limit, key.burst)
		b.recent.Add(key, bucket)
	}
	if bucket.AllowN(now, 1) {
		return 0
	}
	return max(1, time.Duration((1-bucket.TokensAt(now))/perSecond*float64(time.Second)))
}

// passesRateLimit counts the request toward the limit of r, which may be nil. If it returns false, it has responded.
func (x *exchange) passesRateLimit(r *route) bool {
	if r == nil || r.spec.GetRateLimit() == 0 {
		return true
	}
	delay := x.buckets.take(r, x.client, time.Now())
	if delay > 0 {
		x.out.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(delay.Seconds()))))
		x.reject(http.StatusTooManyRequests, "this client has sent too many requests")
	}
	return delay == 0
}
