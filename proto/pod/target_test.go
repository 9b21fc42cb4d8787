package pod_test

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func TestNamed(t *testing.T) {
	tasks := []*clusterpb.Task{
		{Id: "aaaa1", ServiceName: "shop", ServiceId: "s1", Slot: 1},
		{Id: "aaaa2", ServiceName: "shop", ServiceId: "s1", Slot: 2},
		{Id: "shop3", ServiceName: "agent", ServiceId: "s2", Slot: 1, SlotNodeId: "n1"},
	}
	for name, want := range map[string]string{
		"aaaa2": "2", "shop.1.aaaa1": "1", "shop": "12", "s1": "12", "shop.2": "2", "aaaa": "12", "agent.n1": "3", "agent.host": "3",
		"": "", "aaa": "", "shop.": "", "shop.3": "", "shop.host": "", "agent.1": "",
	} {
		got := ""
		for _, task := range pod.Named(slices.Values(tasks), name, func(string) string { return "host" }) {
			got += task.GetId()[4:]
		}
		if got != want {
			t.Errorf("%q selects the tasks %q, want %q", name, got, want)
		}
	}
}
