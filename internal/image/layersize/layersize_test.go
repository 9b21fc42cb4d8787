package layersize

import (
	"maps"
	"strings"
	"testing"

	controlpb "github.com/muster/muster/proto/control/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

func TestSharedLayerCountsOncePerNode(t *testing.T) {
	item := func(id, node string) *systempb.Item {
		return &systempb.Item{Id: id, NodeId: node, SizeBytes: 111, LayerBytes: map[string]int64{"base": 100, id: 10}}
	}
	items := []*systempb.Item{item("a", "1"), item("b", "1"), item("c", "2"), {Id: "d", NodeId: "2", SizeBytes: 7}}
	for ids, want := range map[string]int64{"": 0, "a": 11, "ab": 122, "c": 111, "d": 7, "abcd": 240} {
		if got := OfItems(items, func(i *systempb.Item) bool { return strings.Contains(ids, i.GetId()) }); got != want {
			t.Errorf("%q use %d bytes, want %d", ids, got, want)
		}
	}
}

func TestSecondNameSharesNothing(t *testing.T) {
	image := func(digest string) *controlpb.LocalImage {
		return &controlpb.LocalImage{Digest: digest, LayerBytes: map[string]int64{"base": 100, digest: 10}}
	}
	got := Shared(Distinct([]*controlpb.LocalImage{image("a"), image("a"), image("b")}))
	if want := map[string]int64{"a": 100, "b": 100}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
