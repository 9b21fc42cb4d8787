package plan

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxLookups is the maximum number of concurrent image lookups.
	maxLookups = 8
	// lookupTimeout limits the time for all image lookups of a stack.
	lookupTimeout = time.Minute
)

// resolveImages resolves the images of the services to digests.
func (p *planner) resolveImages(ctx context.Context, images service.Images, services []*nextService) error {
	ctx, cancel := context.WithTimeoutCause(ctx, lookupTimeout, image.NoAnswer(lookupTimeout))
	defer cancel()
	var g errgroup.Group
	errs := make([]serviceError, len(services))
	g.SetLimit(maxLookups)
	policies := make([]service.FallbackPolicy, len(services))
	for i, s := range services {
		policies[i] = service.FallbackPolicy{Images: images, Current: s.live}
		known := s.live
		if p.restored != nil {
			recorded := p.restored.GetImages()[s.GetSpec().GetName()].GetImages()
			known = &clusterpb.Service{Images: slices.Concat(release.ImagesAt(p.record, p.restored, s.live), recorded, s.live.GetImages())}
		}
		g.Go(func() (err error) {
			s.images, err = service.Resolve(ctx, &policies[i], p.before, known, s.GetSpec(), p.request.GetResolve())
			errs[i] = serviceError{s.GetSpec(), err}
			return nil // the other lookups continue, so that all errors are reported together
		})
	}
	_ = g.Wait()
	for i, s := range services {
		for _, warning := range policies[i].Warnings {
			p.warn("%s: %s", serviceKey(s.GetSpec()), warning)
		}
	}
	p.holdImages(services, p.heldTags(services, policies, time.Now()))
	p.keepBuilds(services)
	return joinErrors(errs)
}

// samePins reports whether both lists resolve to the same digests. It ignores the other image metadata, because a
// registry and a node may report different metadata for the same image.
func samePins(a, b []*clusterpb.ResolvedImage) bool {
	return slices.EqualFunc(a, b, func(x, y *clusterpb.ResolvedImage) bool { return x.GetPinned() == y.GetPinned() })
}

// CacheImages wraps images so that each combination of image name and login is looked up once. Services that share a
// tag then get the same digest, and replanning a request queries no registry.
func CacheImages(images service.Images) service.Images {
	return &imageCache{images: images, results: make(map[imageQuery]*imageResult)}
}

type imageCache struct {
	images service.Images

	mu      sync.Mutex
	results map[imageQuery]*imageResult
}

type imageQuery struct{ ref, auth string }

type imageResult struct {
	ready    chan struct{}
	resolved image.Resolution
	err      error
}

// Resolve implements [service.Images].
func (c *imageCache) Resolve(ctx context.Context, st *state.State, ref, auth string) (*clusterpb.ResolvedImage, error) {
	found, err := c.LookUp(ctx, st, ref, auth)
	return found.Image, err
}

// LookUp implements [service.FallbackImages].
func (c *imageCache) LookUp(ctx context.Context, st *state.State, ref, auth string) (image.Resolution, error) {
	c.mu.Lock()
	a, cached := c.results[imageQuery{ref, auth}]
	if !cached {
		a = &imageResult{ready: make(chan struct{})}
		c.results[imageQuery{ref, auth}] = a
	}
	c.mu.Unlock()
	if !cached {
		a.resolved, a.err = service.LookUp(ctx, c.images, st, ref, auth)
		close(a.ready)
	}
	<-a.ready
	return a.resolved, a.err
}
