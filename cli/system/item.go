package system

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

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
	buildCache = systempb.Kind_KIND_BUILD_CACHE
)

// headings are Docker's names for the kinds.
var headings = map[systempb.Kind]string{
	images: "Images", containers: "Containers", volumes: "Local Volumes", logs: "Logs", networks: "Networks", buildCache: "Build Cache",
}

// listWithBuildCache is like list, but adds the build cache if it can. An earlier release rejects that kind, and a
// builder may be unable to start on a full disk.
func listWithBuildCache(ctx context.Context, env *command.Env, kinds []systempb.Kind) ([]*systempb.Item, error) {
	items, errCache := list(ctx, env, append(slices.Clip(kinds), buildCache))
	if errCache == nil || errdefs.IsUnavailable(errCache) {
		return items, errCache
	}
	items, err := list(ctx, env, kinds)
	if err == nil && !errdefs.IsInvalidArgument(errCache) {
		env.Warn("incomplete results: build cache: " + command.Text(errCache))
	}
	return items, err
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

// keyOf identifies an object. Its copies on several nodes have the same key.
func keyOf(i *systempb.Item) string { return kindOf(i) + " " + i.GetId() }

func kindOf(i *systempb.Item) string {
	return strings.ReplaceAll(enumName(i.GetKind().String(), "KIND_"), "_", "-")
}

func nameOf(i *systempb.Item) string { return cmp.Or(strings.Join(i.GetNames(), ", "), i.GetId()) }
