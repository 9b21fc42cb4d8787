package image

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/node"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

var (
	list    = ui.Content{Template: templates.Named("images"), Load: loadList, Refresh: ui.RefreshSlow}
	details = ui.Content{Template: templates.Named("image"), Load: loadDetails, Refresh: ui.RefreshSlow}
)

// namedNodes is the maximum number of nodes that a confirmation lists by name.
const namedNodes = 20

func findAll(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{Section: "Images", Title: "Images", EventFilters: []string{"type=image"}}
	return s, s.LoadNodes(ctx, r)
}

type table struct {
	ui.List[*storedImage]
	Sum string
}

func loadList(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	selected, err := s.SelectedNode(r)
	if err != nil {
		return nil, err
	}
	all, err := inventory(ctx, r, s)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(i *storedImage) bool { return selected != nil && !slices.Contains(i.nodes, selected) })
	var sum int64
	for _, i := range all {
		sum += i.bytes
	}
	return table{ui.Search(r, all), human.Size(sum)}, nil
}

func find(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{Section: "Images", Title: r.Name, EventFilters: []string{"type=image"}}
	return s, s.LoadNodes(ctx, r)
}

type copies struct {
	*storedImage
	Copies ui.List[copyRow]
}

type copyRow struct {
	Node   ui.Link
	Status ui.Status
	Loaded bool
}

// loadDetails also completes the subject, because the heading needs the same inventory.
func loadDetails(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	all, err := inventory(ctx, r, s)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(all, func(i *storedImage) bool { return i.Digest == r.Name })
	if at < 0 {
		return nil, fmt.Errorf("no node has an image with the digest %s: %w", text.Quote(r.Name), errdefs.ErrNotFound)
	}
	i := all[at]
	s.Title, s.Status = i.Link().Text, i.Status()
	s.Facts = []ui.Fact{ui.Plain("Size before unpacking", i.Size()), ui.Plain("Digest", i.Digest)}
	if len(i.Services)+len(i.Rollbacks) == 0 && slices.ContainsFunc(i.nodes, lifecycle.Connected) {
		s.Actions = []ui.Action{{Label: "Remove", Path: "/images/-/remove", Field: "digest", Value: i.Digest, Confirm: confirmation(i), Destructive: true}}
	}
	var rows []copyRow
	for _, n := range i.nodes {
		rows = append(rows, copyRow{s.NodeLink(n.GetId()), node.StatusOf(s.Nodes[n.GetId()], r.Findings()), i.loaded[n.GetId()]})
	}
	return copies{i, ui.Paginate(r, rows)}, nil
}

func confirmation(i *storedImage) string {
	var names []string
	for _, n := range i.nodes {
		if lifecycle.Connected(n) {
			names = append(names, lifecycle.NodeName(n))
		}
	}
	lines := []string{
		fmt.Sprintf("Remove image %s (%s)?", i.Link().Text, i.ID()),
		fmt.Sprintf("It is deleted from %s. This cannot be undone.", text.List(names, namedNodes)),
	}
	if slices.ContainsFunc(i.nodes, func(n *clusterpb.Node) bool { return i.loaded[n.GetId()] }) {
		lines = append(lines, "The image was built or loaded in the cluster, so it might not be in any registry.")
	}
	return strings.Join(lines, "\n")
}
