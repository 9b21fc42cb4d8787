package command

import (
	"context"
	"errors"
	"io"
	"slices"

	systempb "github.com/muster/muster/proto/system/v1"
)

// Items lists the items that the cluster stores and warns about nodes that did not respond. It
// restarts the listing if the leader changes.
func Items(ctx context.Context, env *Env, request *systempb.ListItemsRequest) (items []*systempb.Item, err error) {
	client, err := Client(env, systempb.NewSystemServiceClient)()
	if err != nil {
		return nil, err
	}
	var warnings []string
	err = AwaitLeader(ctx, env.Err, func() error {
		items, warnings = nil, nil
		stream, err := client.ListItems(ctx, request)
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
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	slices.Sort(warnings)
	for _, w := range warnings {
		env.Warn("left out: " + w)
	}
	return items, nil
}
