package imageservice

import (
	"context"
	"errors"
	"fmt"

	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// Verifier implements VerifyService.
type Verifier struct {
	controlpb.UnimplementedVerifyServiceServer
	Store   *images.Store
	Builder standalonepb.BuildServiceServer
}

// VerifyImages checks and repairs images. If a layer was damaged, it also clears the build cache. The cache has its own
// copies of layers, which cannot be verified and would carry the same damage into new images.
func (v Verifier) VerifyImages(r *controlpb.VerifyImagesRequest, stream controlpb.VerifyService_VerifyImagesServer) error {
	damaged := false
	err := images.Verify(stream.Context(), v.Store, r, func(result *controlpb.VerifyImagesResponse) error {
		damaged = damaged || result.GetRepairedFiles() > 0
		return stream.Send(result)
	})
	if !damaged {
		return err
	}
	// Prune even if the caller has left, because the next run will find no damage.
	if _, errPrune := v.Builder.PruneBuildCache(context.WithoutCancel(stream.Context()), &standalonepb.PruneBuildCacheRequest{All: true}); errPrune != nil {
		return errors.Join(err, fmt.Errorf(`the build cache may be damaged too; run "muster builder prune --all": %w`, errPrune))
	}
	return err
}
