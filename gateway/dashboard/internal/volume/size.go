package volume

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	systempb "github.com/muster/muster/proto/system/v1"
)

// sizes shows the disk usage of all volumes, or of the volume that the path names. It is not live, because the nodes
// walk every file.
var sizes = ui.Content{Template: templates.Named("sizes"), Load: loadSizes}

type sizeTable struct {
	ui.List[sizeRow]
	Sum      string
	Warnings []string
}

type sizeRow struct {
	Volume, Node ui.Link
	Size         string
}

func (r sizeRow) Texts() []string { return []string{r.Volume.Text, r.Node.Text} }

func loadSizes(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	request := &systempb.ListItemsRequest{Kinds: []systempb.Kind{systempb.Kind_KIND_VOLUME}}
	if holders := s.Volume.GetHolders(); len(holders) == 1 {
		request.NodeId = holders[0].GetNodeId()
	}
	items, warnings, err := ui.Measure(ctx, r, request)
	if err != nil {
		return nil, err
	}
	items = slices.DeleteFunc(items, func(i *systempb.Item) bool { return i.GetNodeId() == "" || r.Name != "" && i.GetId() != r.Name })
	slices.SortFunc(items, func(a, b *systempb.Item) int {
		return cmp.Or(cmp.Compare(b.GetSizeBytes(), a.GetSizeBytes()), cmp.Compare(a.GetId(), b.GetId()), ui.CompareNames(a.GetNodeName(), b.GetNodeName()))
	})
	var rows []sizeRow
	var sum int64
	for _, i := range items {
		row := sizeRow{link(i.GetId()), ui.Link{Text: i.GetNodeName(), Path: "/nodes/" + i.GetNodeId()}, human.Size(i.GetSizeBytes())}
		if strings.Contains(i.GetId(), "/") { // the ID of an anonymous volume has the form TASK/MOUNT
			row.Volume = ui.Link{Text: "anonymous volume of task " + cmp.Or(strings.Join(i.GetNames(), ", "), i.GetId())}
		}
		rows = append(rows, row)
		sum += i.GetSizeBytes()
	}
	return sizeTable{ui.Search(r, rows), human.Size(sum), warnings}, nil
}
