package images

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/id"
)

// Verify checks and repairs the requested images, and calls report for each. An image that cannot be repaired is
// reported, and is not an error of Verify.
func Verify(ctx context.Context, s *Store, r *controlpb.VerifyImagesRequest, report func(*controlpb.VerifyImagesResponse) error) error {
	login, err := credential.Parse(r.GetRegistryAuth())
	if err := cmp.Or(err, id.Few("images", r.GetImages()), id.Few("peers", r.GetPeers())); err != nil {
		return err
	}
	ctx = s.inNamespace(ctx)
	selected, err := selectImages(ctx, s.records(), r.GetImages())
	if err != nil {
		return err
	}
	ctx, done, err := s.cfg.Client.WithLease(ctx)
	if err != nil {
		return fmt.Errorf("verify images: %w", err)
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }()
	v := &verifier{store: s, request: r, login: login, intactBlobs: make(map[digest.Digest]bool), intactLayers: make(map[digest.Digest]bool)}
	for _, record := range selected {
		result := &controlpb.VerifyImagesResponse{Name: displayName(record), Digest: record.Target.Digest.String()}
		if err := v.verifyImage(ctx, record, result); err != nil {
			result.Err = err.Error()
		}
		if result.GetRepairedBlobs()+result.GetRepairedFiles() > 0 {
			s.cfg.Log.WarnContext(ctx, "repaired a damaged image", "image", record.Name, "blobs", result.GetRepairedBlobs(), "files", result.GetRepairedFiles())
			s.forgetAll()
		}
		if err := report(result); err != nil {
			return err
		}
	}
	return nil
}

// selectImages returns one record, preferably a tag, for each image that matches a name. No names select all images.
func selectImages(ctx context.Context, rs records, names []string) (list []images.Image, err error) {
	if len(names) == 0 {
		if list, err = rs.readable(ctx); err != nil {
			return nil, fmt.Errorf("list images: %w", err)
		}
	}
	for _, name := range names {
		found, err := rs.match(ctx, name)
		if err != nil && !errdefs.IsNotFound(err) {
			return nil, err
		}
		list = append(list, found...)
	}
	var selected []images.Image
	for _, record := range list {
		switch i := slices.IndexFunc(selected, func(other images.Image) bool { return other.Target.Digest == record.Target.Digest }); {
		case i < 0:
			selected = append(selected, record)
		case isTag(record) && !isTag(selected[i]):
			selected[i] = record
		}
	}
	return selected, nil
}

// Repairs counts the images that [Verify] has repaired. A repair outdates anything that was read from a snapshot.
func Repairs(s *Store) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.repairs
}

// forgetAll drops everything that was read from images before a repair. Any image may share the repaired data.
func (s *Store) forgetAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.repairs++
	clear(s.ready)
	clear(s.sizes)
	clear(s.declarations)
	s.changed.Notify()
}

// verifier is one run of [Verify].
type verifier struct {
	store   *Store
	request *controlpb.VerifyImagesRequest
	login   credential.Login
	// intactBlobs and intactLayers, by chain ID, keep shared data from being read again for each image.
	intactBlobs, intactLayers map[digest.Digest]bool
}

// verifyImage repairs the blobs first, because the layers are repaired from them.
func (v *verifier) verifyImage(ctx context.Context, record images.Image, result *controlpb.VerifyImagesResponse) error {
	if err := v.verifyBlobs(ctx, record, result); err != nil {
		return err
	}
	variants, err := variantsOf(ctx, v.store.cfg.Client.ContentStore(), record.Target)
	if err != nil {
		return fmt.Errorf("read its manifests: %w", err)
	}
	variants = slices.DeleteFunc(variants, func(p variant) bool { return p.attests() != "" || !p.complete() })
	if len(variants) == 0 {
		return errdefs.ErrNotFound.WithMessage("it is incomplete; pull or load it again")
	}
	for _, p := range variants {
		if err := v.verifyLayers(ctx, p.manifest, result); err != nil {
			return err
		}
	}
	return nil
}
