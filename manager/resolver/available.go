package resolver

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// CheckAvailable returns FailedPrecondition unless a node or the registry can supply an image. It queries the registry
// only if no node can.
func (r *Resolver) CheckAvailable(ctx context.Context, s *state.State, name, auth string) error {
	ref, err := image.Parse(name)
	if err != nil {
		return err
	}
	cause := "no node has it"
	for n := range s.Nodes() {
		for _, i := range n.GetImages() {
			if ref.IsPinned() && i.GetDigest() != ref.Digest.String() || !ref.IsPinned() && image.TagOf(i) != ref.Name() {
				continue
			}
			if !lifecycle.Down(n) {
				return nil
			}
			cause = fmt.Sprintf("it is on node %s, which is down,", lifecycle.NodeName(n))
		}
	}
	if _, rejection := r.queryRegistry(ctx, ref, auth); rejection != nil {
		return fmt.Errorf("image %q: %s and %s, %s: %w", name, cause, rejection.Error(), image.LoadRemedy, errdefs.ErrFailedPrecondition)
	}
	return nil
}
