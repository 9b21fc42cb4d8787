// Package resolver resolves an image reference to a digest. It tries three sources in order: manually loaded images,
// the registry, and copies that nodes still store.
package resolver

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/internal/image/registryhosts"
	"github.com/muster/muster/internal/repeat"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// DefaultTimeout was the default timeout of an entire registry lookup.
//
// Deprecated: Each mirror and the registry now have their own timeout; see [Resolver].
const DefaultTimeout = 10 * time.Second

// Resolver implements service.FallbackImages of the API.
type Resolver struct {
	// HostsDir has one subdirectory for each registry that has mirrors or settings of its own. Each subdirectory
	// contains a hosts.toml in containerd's format.
	HostsDir string
	// Timeout limits the wait for each mirror and for the registry. 0 means 30 s.
	Timeout time.Duration
	// Log receives a warning whenever the resolver ignores an image name that a worker reports. It may be nil.
	Log *slog.Logger

	claims     repeat.Filter
	registries registryhosts.Client
	contents   contentCache
}

// Resolve is [Resolver.LookUp] for callers that accept a fallback without a warning.
func (r *Resolver) Resolve(ctx context.Context, s *state.State, name, auth string) (*clusterpb.ResolvedImage, error) {
	found, err := r.LookUp(ctx, s, name, auth)
	return found.Image, err
}

// LookUp resolves an image name to a digest. NotFound means that the registry does not have the image, and
// FailedPrecondition means that the registry failed for another reason. LookUp returns these errors only if the
// cluster has no usable copy.
func (r *Resolver) LookUp(ctx context.Context, s *state.State, name, auth string) (image.Resolution, error) {
	ref, err := image.Parse(name)
	if err != nil {
		return image.Resolution{}, err
	}
	var found image.Resolution
	c, err := r.resolve(ctx, s, name, ref, auth)
	err = call.WithSubject(err, call.ReasonImageUnresolved, name)
	if err == nil {
		found.Image, err = pin(name, ref, c)
		found.RegistryErr, found.Version, found.LoginRejected = c.registryErr, c.version(), c.loginRejected
	}
	if r.Log != nil {
		r.logClaims(ctx, s, ref.Name(), found.Image.GetPinned())
	}
	return found, err
}

// Stored resolves a tag that was loaded or built in the cluster. It queries no registry.
func Stored(s *state.State, name string) (*clusterpb.ResolvedImage, bool) {
	ref, err := image.Parse(name)
	if err != nil || ref.IsPinned() {
		return nil, false
	}
	stored := findHolders(s, ref.Name())
	found := storedContent(stored.loaded)
	// If only copies of the image remain, use the digest that existing services run. This happens if the manager on
	// which the image was loaded is gone.
	if stored.loaded == nil && len(stored.copies) > 0 && stored.replica+stored.worker != "" {
		found = inUse(s, ref.Name(), stored.copies)
	}
	// Without a digest, the manager with the superseded tag would run that image.
	if found.digest == "" && stored.superseded != "" {
		tag, _ := state.ImageTag(s, ref.Name())
		found = storedContent(tag.GetImage())
	}
	resolved, err := pin(name, ref, found)
	return resolved, err == nil
}

// logClaims logs each worker that reports a manually loaded image with the given name but a different digest.
func (r *Resolver) logClaims(ctx context.Context, s *state.State, name, pinned string) {
	for n := range s.Nodes() {
		for _, i := range n.GetImages() {
			if i.GetName() != name || !image.Given(i) || n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER || strings.HasSuffix(pinned, "@"+i.GetDigest()) {
				continue
			}
			if skipped, ok := r.claims.Pass(n.GetId()); ok {
				r.Log.WarnContext(ctx, "ignored a worker's digest for an image name", "image", name,
					"node", n.GetId(), "hostname", n.GetDescription().GetHostname(), "digest", i.GetDigest(), "not_logged", skipped)
			}
		}
	}
}

func (r *Resolver) resolve(ctx context.Context, s *state.State, name string, ref image.Ref, auth string) (content, error) {
	stored := findHolders(s, ref.Name())
	if stored.loaded != nil {
		return storedContent(stored.loaded), nil
	}
	found, rejection := r.queryRegistry(ctx, ref, auth)
	if rejection == nil {
		return found, nil
	}
	switch {
	case stored.pulled == nil:
		found = inUse(s, ref.Name(), stored.copies)
	case errdefs.IsUnavailable(rejection):
		found = storedContent(stored.pulled)
	default:
		// The registry rejected the login or the name. Do not fall back to a stored copy, because that copy would never
		// be refreshed.
		return content{}, fmt.Errorf("image %q: %s, or use the copy that a manager pulled earlier: run \"muster image tag %[3]s %[3]s\" there: %[4]w",
			name, rejection.Error(), ref.Familiar(), kindOf(rejection))
	}
	switch {
	case found.digest != "":
		found.registryErr = rejection
		return found, nil
	case stored.superseded != "":
		return content{}, fmt.Errorf("image %q: its latest version was removed, lost or pushed, and manager %s has an older one: "+
			"build or load the image again, or run \"muster image tag %[3]s %[3]s\" there to use the older version (%[4]s): %[5]w",
			name, stored.superseded, ref.Familiar(), rejection.Error(), errdefs.ErrFailedPrecondition)
	case stored.replica != "" && stored.original != "":
		return content{}, fmt.Errorf("image %q: only worker %s has the original, and the copy on manager %s does not resolve the name: "+
			"run \"muster image load\" on a manager (%s): %w", name, stored.original, stored.replica, rejection.Error(), errdefs.ErrFailedPrecondition)
	case stored.replica != "":
		return content{}, fmt.Errorf("image %q: manager %s has only a copy from another node, which does not resolve the name: "+
			"if you trust that copy, run \"muster image tag %[3]s %[3]s\" there (%[4]s): %[5]w",
			name, stored.replica, ref.Familiar(), rejection.Error(), errdefs.ErrFailedPrecondition)
	case stored.worker != "":
		return content{}, fmt.Errorf("image %q: only worker %s has an image of that name, and only managers resolve image names: run \"muster image load\" on a manager (%s): %w",
			name, stored.worker, rejection.Error(), errdefs.ErrFailedPrecondition)
	}
	return content{}, fmt.Errorf("image %q: no node has it and %s, %s: %w", name, rejection.Error(), image.LoadRemedy, kindOf(rejection))
}

// content describes the image that a name resolves to.
type content struct {
	digest    string
	platforms []*clusterpb.Platform
	volumes   []string
	// registryErr is set if this is a copy in the cluster, used because the registry failed.
	registryErr   error
	manifests     map[string]string
	loginRejected bool
	// omitsVolumes is set if only the index was read.
	omitsVolumes bool
}

func (c content) version() *clusterpb.ImageVersion {
	return &clusterpb.ImageVersion{Digest: c.digest, Manifests: c.manifests}
}

func storedContent(i *clusterpb.NodeImage) content {
	return content{digest: i.GetDigest(), platforms: i.GetPlatforms(), volumes: i.GetVolumes()}
}

// holders records the images that managers store under a name. It also records a worker that reports an image with that
// name.
type holders struct {
	loaded, pulled *clusterpb.NodeImage
	// These fields are host names. The replica field names a manager with a copy of an image that was loaded elsewhere.
	// The worker field names a worker with any image under the name. The original field names a worker on which the
	// image was loaded.
	replica, worker, original string
	// superseded is the host name of a manager whose tag a later one has replaced.
	superseded string
	// copies holds the digests of all images that were loaded from an archive, on any node.
	copies map[string]bool
}

// findHolders collects the images that managers store under a name. Every node runs the resolved image,
// so a worker must not influence the choice: the worker may be compromised. If managers disagree, the
// tag's record decides. Before state format 4 there is no record, and the most recent tag wins.
func findHolders(s *state.State, name string) (h holders) {
	h.copies = make(map[string]bool)
	tag, recorded := state.ImageTag(s, name)
	for n := range s.Nodes() {
		for _, i := range n.GetImages() {
			if i.GetLoaded() {
				h.copies[i.GetDigest()] = true
			}
			switch {
			case i.GetName() != name && i.GetName() != name+"@"+i.GetDigest(): // NAME@DIGEST is a deployer's tag: see authz.WithImageCheck
			case n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER:
				h.worker = n.GetDescription().GetHostname()
				if image.Given(i) {
					h.original = h.worker
				}
			case image.Given(i) && recorded && i.GetDigest() != tag.GetImage().GetDigest():
				h.superseded = lifecycle.NodeName(n)
			case image.Given(i):
				h.loaded = later(h.loaded, i) // an image loaded on a manager counts even if the manager is down
			case i.GetLoaded(): // ignore a replica when resolving: its original may come from a worker
				h.replica = n.GetDescription().GetHostname()
			case !lifecycle.Down(n):
				h.pulled = later(h.pulled, i)
			}
		}
	}
	if recorded && !tag.GetWithdrawn() && h.copies[tag.GetImage().GetDigest()] {
		h.loaded = tag.GetImage()
	}
	return h
}

// LastTaggedAt returns the timestamp that a new tag must exceed to take a full image name, in Unix nanoseconds.
func LastTaggedAt(s *state.State, name string) int64 {
	if tag, recorded := state.ImageTag(s, name); recorded {
		return tag.GetImage().GetTaggedAt()
	}
	return findHolders(s, name).loaded.GetTaggedAt()
}

// Superseded reports whether a node has a tag of that name, but the name resolves to another node's image.
func Superseded(s *state.State, nodeID, name string) bool {
	ref, err := image.Parse(name)
	if err != nil || ref.IsPinned() {
		return false
	}
	tag, recorded := state.ImageTag(s, ref.Name())
	n, _ := s.Node(nodeID)
	return recorded && !tag.GetWithdrawn() && slices.ContainsFunc(n.GetImages(), func(i *clusterpb.NodeImage) bool {
		return image.TagOf(i) == tag.GetName() && i.GetDigest() != tag.GetImage().GetDigest() && image.Newer(tag.GetImage(), i)
	})
}

// inUse checks whether existing services have already resolved the name to a stored image, and returns that image. The
// name can then be resolved without trusting a worker, even if the manager on which the image was loaded is lost. inUse
// returns the zero value if the services use different digests, or a digest that is not in "copies".
func inUse(s *state.State, name string, copies map[string]bool) (used content) {
	for svc := range s.Services() {
		for _, i := range svc.GetImages() {
			if parsed, err := image.Parse(i.GetImage()); err != nil || parsed.Name() != name || parsed.IsPinned() {
				continue // a TAG@DIGEST reference does not prove that the tag had that digest
			}
			_, pinned, _ := strings.Cut(i.GetPinned(), "@")
			if used.digest != "" && used.digest != pinned || !copies[pinned] {
				return content{}
			}
			used = content{digest: pinned, platforms: i.GetPlatforms(), volumes: i.GetVolumes()}
		}
	}
	return used
}

func later(a, b *clusterpb.NodeImage) *clusterpb.NodeImage {
	if a == nil || image.Newer(b, a) {
		return b
	}
	return a
}

func pin(name string, ref image.Ref, c content) (*clusterpb.ResolvedImage, error) {
	dgst, err := digest.Parse(c.digest)
	if err != nil {
		return nil, fmt.Errorf("digest of image %s: %w", ref, err)
	}
	return &clusterpb.ResolvedImage{Image: name, Pinned: ref.Pin(dgst).Familiar(), Platforms: c.platforms, Volumes: c.volumes}, nil
}

// kindOf returns the error kind of a failed lookup. It is never Unavailable, because clients would
// mistake that for a missing leader and retry.
func kindOf(rejection *image.Refusal) error {
	if errdefs.IsNotFound(rejection) {
		return errdefs.ErrNotFound
	}
	return errdefs.ErrFailedPrecondition
}
