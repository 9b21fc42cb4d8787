package client

import (
	"context"
	"errors"
	"io"
	"slices"

	systempb "github.com/muster/muster/proto/system/v1"
)

// ListItems lists the items that use disk space in the cluster. It also returns a warning for each node that did
// not respond. ListItems restarts the listing if the leader changes, and writes a waiting notice as [AwaitLeader]
// does. If the listing fails, for example because the deadline expires, ListItems returns the error together with
// the items received so far.
func ListItems(
	ctx context.Context, api systempb.SystemServiceClient, request *systempb.ListItemsRequest, notices io.Writer,
) (items []*systempb.Item, warnings []string, err error) {
	err = AwaitLeader(ctx, notices, func() error {
		items, warnings = nil, nil
		stream, err := api.ListItems(ctx, request)
		for err == nil {
			var r *systempb.ListItemsResponse
			r, err = stream.Recv()
			items = append(items, r.GetItems()...)
			if r.GetWarning() != "" {
				warnings = append(warnings, r.GetWarning())
			}
		}
		return err
	})
	if errors.Is(err, io.EOF) {
		err = nil
	}
	slices.Sort(warnings)
	return items, warnings, err
}
