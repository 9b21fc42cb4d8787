package system

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/proto/call"
	systempb "github.com/muster/muster/proto/system/v1"
)

// The kinds of items.
const (
	images     = systempb.Kind_KIND_IMAGE
	containers = systempb.Kind_KIND_CONTAINER
	volumes    = systempb.Kind_KIND_VOLUME
	logs       = systempb.Kind_KIND_LOG
	networks   = systempb.Kind_KIND_NETWORK
)

// headings are Docker's names for the kinds.
var headings = map[systempb.Kind]string{
	images: "Images", containers: "Containers", volumes: "Local Volumes", logs: "Logs", networks: "Networks",
}

// list returns the items of some kinds, ordered by kind, name and node.
func list(ctx context.Context, env *command.Env, kinds []systempb.Kind) ([]*systempb.Item, error) {
	items, err := command.Items(ctx, env, &systempb.ListItemsRequest{Kinds: kinds})
	if call.IsNoCluster(err) {
		conn, _ := env.Control() // cannot fail: command.Items has already connected
		items, err = catalog.Items{Conn: conn}.List(ctx, kinds)
	}
	slices.SortFunc(items, func(a, b *systempb.Item) int {
		return cmp.Or(
			cmp.Compare(a.GetKind(), b.GetKind()), slices.Compare(a.GetNames(), b.GetNames()),
			cmp.Compare(a.GetNodeName(), b.GetNodeName()), cmp.Compare(a.GetId(), b.GetId()),
		)
	})
	return items, err
}

func kindOf(i *systempb.Item) string { return enumName(i.GetKind().String(), "KIND_") }

func nameOf(i *systempb.Item) string { return cmp.Or(strings.Join(i.GetNames(), ", "), i.GetId()) }
