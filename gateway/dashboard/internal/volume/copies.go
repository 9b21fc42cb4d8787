package volume

import (
	"context"
	"slices"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// listCopies returns the copies of the request's volume, or nil if there is no other than the volume itself. It omits
// snapshots, because a page must not wait for a lost node.
func listCopies(ctx context.Context, r *ui.Request) []*controlpb.ListedCopy {
	// The page is useful without the list, and a standalone volume has none.
	resp, _ := controlpb.NewVolumeServiceClient(r.Conn).GetVolume(ctx, &controlpb.GetVolumeRequest{Name: r.Name, Copies: true})
	if !slices.ContainsFunc(resp.GetCopies(), func(c *controlpb.ListedCopy) bool { return c.GetKind() != controlpb.ListedCopy_KIND_VOLUME }) {
		return nil
	}
	return resp.GetCopies()
}

// removalNotes describes what a removal does to the other copies, with one line for each.
func removalNotes(list []*controlpb.ListedCopy) (notes string) {
	for _, c := range list {
		switch c.GetKind() {
		case controlpb.ListedCopy_KIND_VOLUME:
		case controlpb.ListedCopy_KIND_BACKUP:
			notes += "\nKept: " + c.GetText()
		default:
			notes += "\nAlso deleted: " + c.GetText()
		}
	}
	return notes
}
