package daemon

import (
	"testing"

	systempb "github.com/muster/muster/proto/system/v1"
)

func TestLargestDiskUserIsNamed(t *testing.T) {
	for want, item := range map[string]*systempb.Item{
		"":                                      {Kind: systempb.Kind_KIND_VOLUME, Id: "empty"},
		"volume data (2KiB)":                    {Kind: systempb.Kind_KIND_VOLUME, Id: "data", SizeBytes: 2048},
		"an anonymous volume of task t1 (2KiB)": {Kind: systempb.Kind_KIND_VOLUME, Id: "t1/0", SizeBytes: 2048},
		"task t1 (2KiB)":                        {Kind: systempb.Kind_KIND_CONTAINER, Id: "t1", SizeBytes: 2048},
		"the log of task t1 (2KiB)":             {Kind: systempb.Kind_KIND_LOG, Id: "t1", SizeBytes: 2048},
	} {
		var found largestItem
		smaller := &systempb.Item{Kind: systempb.Kind_KIND_VOLUME, Id: "smaller", SizeBytes: item.GetSizeBytes() / 2}
		if err := found.Send(&systempb.MeasureItemsResponse{Items: []*systempb.Item{smaller, item, smaller}}); err != nil {
			t.Fatal(err)
		}
		if got := describeDiskUser(found.item, func(id string) string { return "task " + id }); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
