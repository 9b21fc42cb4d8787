package image

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/image/layersize"
	systempb "github.com/muster/muster/proto/system/v1"
)

// unused lists the images that "image prune --all" would remove. It queries the nodes, because only a node records
// which images its standalone containers use.
var unused = ui.Content{Template: templates.Named("unused"), Load: loadUnused}

type candidates struct {
	ui.List[*candidate]
	// Sum is the size of the rows on the page.
	Sum      string
	Warnings []string
}

type candidate struct {
	Digest string
	Nodes  ui.Links
	names  []string
	bytes  int64
	used   bool
}

func (c *candidate) Link() ui.Link { return link(c.Digest, c.names) }

func (c *candidate) ID() string { return shortID(c.Digest) }

func (c *candidate) Size() string { return human.Size(c.bytes) }

func (c *candidate) Texts() []string {
	return slices.Concat([]string{c.Digest}, c.names, c.Nodes.Texts())
}

func loadUnused(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	items, warnings, err := ui.Measure(ctx, r, &systempb.ListItemsRequest{Kinds: []systempb.Kind{systempb.Kind_KIND_IMAGE}})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(items, func(a, b *systempb.Item) int { return ui.CompareNames(a.GetNodeName(), b.GetNodeName()) })
	byDigest := make(map[string]*candidate)
	for _, item := range items {
		c := cmp.Or(byDigest[item.GetId()], &candidate{Digest: item.GetId()})
		c.Nodes = append(c.Nodes, ui.Link{Text: item.GetNodeName(), Path: "/nodes/" + item.GetNodeId()})
		c.names, c.bytes, c.used = append(c.names, item.GetNames()...), c.bytes+item.GetSizeBytes(), c.used || !item.GetUnused()
		byDigest[c.Digest] = c
	}
	maps.DeleteFunc(byDigest, func(_ string, c *candidate) bool { return c.used })
	all := slices.SortedFunc(maps.Values(byDigest), func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.Digest, b.Digest))
	})
	for _, c := range all {
		c.names, _ = namesOf(c.names)
	}
	data := candidates{List: ui.Search(r, all), Warnings: warnings}
	shown := make(map[string]bool)
	for _, c := range data.Rows {
		shown[c.Digest] = true
	}
	data.Sum = human.Size(layersize.OfItems(items, func(i *systempb.Item) bool { return shown[i.GetId()] }))
	return data, nil
}

// remove removes images from all connected nodes. The leader checks again that each image is unused. If one removal
// fails, the other images are still removed.
func remove(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	digests := form["digest"]
	if len(digests) == 0 {
		return "", errtext.Invalidf("no image is selected")
	}
	var first error
	removed := 0
	for _, digest := range digests {
		request := &systempb.PruneItemRequest{Kind: systempb.Kind_KIND_IMAGE, Id: digest, Tagged: true}
		if _, err := systempb.NewSystemServiceClient(r.Conn).PruneItem(ctx, request); err == nil || len(digests) > 1 && errdefs.IsNotFound(err) {
			removed++
		} else if first == nil {
			first = err
		}
	}
	if first != nil && len(digests) > 1 {
		return "", fmt.Errorf("removed %d of %d images; the first error: %w", removed, len(digests), first)
	}
	return "/images", first
}
