package images

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/image/logins"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
)

// verifyBlobs repairs the stored blobs of an image. It continues after a failure, so that all damaged blobs are marked.
func (v *verifier) verifyBlobs(ctx context.Context, record images.Image, result *controlpb.VerifyImagesResponse) error {
	cs := v.store.cfg.Client.ContentStore()
	var failed error
	err := images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, blob ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if _, err := cs.Info(ctx, blob.Digest); errdefs.IsNotFound(err) {
			return nil, images.ErrSkipDesc // the node stores only some platforms
		}
		if !v.intactBlobs[blob.Digest] && checkBlob(ctx, cs, blob) != nil {
			if err := v.repairBlob(ctx, record, blob); err != nil {
				failed = cmp.Or(failed, err)
				return nil, markDamagedBelow(ctx, cs, blob.Digest, make(map[digest.Digest]bool))
			}
			result.RepairedBlobs++
		}
		v.intactBlobs[blob.Digest] = true
		return images.Children(ctx, cs, blob)
	}), record.Target)
	return cmp.Or(failed, err)
}

// checkBlob returns an error unless a stored blob can be read and matches its digest.
func checkBlob(ctx context.Context, cs content.Provider, blob ocispec.Descriptor) error {
	stored, err := cs.ReaderAt(ctx, blob)
	if err != nil {
		return err
	}
	defer stored.Close()
	hash := blob.Digest.Verifier()
	if _, err := io.CopyBuffer(hash, content.NewReader(stored), make([]byte, chunk)); err != nil {
		return err
	}
	if !hash.Verified() {
		return errdefs.ErrDataLoss.WithMessage("the stored blob does not match its digest")
	}
	return nil
}

// repairBlob marks a blob as damaged, and replaces it with the first intact copy on another node or in a registry.
func (v *verifier) repairBlob(ctx context.Context, record images.Image, blob ocispec.Descriptor) error {
	s := v.store
	if err := markDamaged(ctx, s.cfg.Client.ContentStore(), blob.Digest); err != nil {
		return err
	}
	for _, addr := range v.request.GetPeers() { // one at a time, because their copies may be damaged too
		peer := &peers{fetcher: s.cfg.Fetcher, addrs: []string{addr}, stallTimeout: s.cfg.Stall / 2}
		if s.cfg.Fetcher != nil && s.refetch(ctx, peer, record.Name, blob) == nil {
			return nil
		}
	}
	names, err := s.records().List(ctx, fmt.Sprintf("target.digest==%s", record.Target.Digest))
	if err != nil {
		return fmt.Errorf("list images: %w", err)
	}
	names = slices.DeleteFunc(names, func(i images.Image) bool { return isDangling(i) || i.Labels[loadedLabel] != "" })
	detail := ""
	for _, published := range withoutDuplicates(names) {
		r, _ := image.Parse(published.Name) // the store has created the name
		_, err := logins.Try(v.loginFor(r).Header(), func(login credential.Login) error {
			registry := s.registries.Open(ctx, s.cfg.CertsDir, r.Registry(), login)
			if err := s.refetch(ctx, registry, digestName(published), blob); err != nil {
				return registry.Refusal(err)
			}
			return nil
		})
		if err == nil {
			return nil
		}
		detail = fmt.Sprintf(" (%v)", err)
	}
	return fmt.Errorf("blob %s is damaged, and no other node or registry supplied a copy%s: load the image on that node, and verify it again", blob.Digest, detail)
}

// loginFor returns the caller's login only for a repository that the caller named. The node may have pulled the same
// image from other registries too.
func (v *verifier) loginFor(r image.Ref) credential.Login {
	for _, name := range v.request.GetImages() {
		if named, err := image.Parse(name); err == nil && named.Repository == r.Repository {
			return v.login
		}
	}
	return credential.Login{}
}

// refetch downloads a damaged blob of the named image.
func (s *Store) refetch(ctx context.Context, from remotes.Resolver, name string, blob ocispec.Descriptor) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	guarded := &guardedResolver{Resolver: from, t: newTransfer(s.cfg.RegistryStall, stop, func(Progress) {})}
	fetcher, err := guarded.Fetcher(ctx, name)
	if err != nil {
		return err
	}
	body, err := fetcher.Fetch(ctx, blob)
	if err != nil {
		return err
	}
	defer body.Close()
	cs, err := replacingDamaged(ctx, s.cfg.Client)
	if err != nil {
		return err
	}
	if err := content.WriteBlob(ctx, cs, "verify-"+id.New(), io.LimitReader(body, blob.Size), blob); err != nil {
		return err
	}
	return checkBlob(ctx, cs, blob)
}
