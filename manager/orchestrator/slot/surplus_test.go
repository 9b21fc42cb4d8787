package slot

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func allButG(id string) (*clusterpb.Node, bool) { return &clusterpb.Node{Id: id}, id != "g" }

// The order matches Swarm's: slots that are not serving, then slots on the fullest node, then
// higher numbers. Slots are written as in parse.
func TestSurplus(t *testing.T) {
	tests := map[string]struct {
		tasks string
		keep  uint32
		want  string // slot numbers in removal order
	}{
		"no surplus":                             {"1:running@a 2:running@b", 2, ""},
		"fewer slots than desired":               {"1:running@a", 3, ""},
		"no slots":                               {"", 0, ""},
		"higher number first":                    {"1:running@a 2:running@b", 1, "2"},
		"all":                                    {"1:running@a 2:running@b 3:pending", 0, "3 2 1"},
		"starting slot first":                    {"1:starting@a 2:running@b 3:running@c", 2, "1"},
		"lost slot first":                        {"1:running@g 2:running@b", 1, "1"},
		"stopping slot first":                    {"1:running@a! 2:running@b", 1, "1"},
		"non-serving slots by descending number": {"1:failed@a 2:pending 3:running@a 4:starting@b", 1, "4 2 1"},
		"fullest node first":                     {"1:running@a 2:running@a 3:running@b", 2, "2"},
		"fullest node until nodes are even":      {"1:running@a 2:running@a 3:running@a 4:running@b", 2, "3 2"},
		"even nodes alternate":                   {"1:running@a 2:running@a 3:running@b 4:running@b", 1, "4 2 3"},
		"only serving slots count as load":       {"1:starting@a 2:starting@a 3:running@a 4:running@b 5:running@b", 2, "2 1 5"},
		"slot with two tasks counts once":        {"1:running@a 1:starting@a 2:running@b 3:running@b", 2, "3"},
		"numbers with gaps":                      {"2:running@a 7:running@b 9:running@a", 2, "9"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			slots := group(t, tt.tasks)
			before := slices.Clone(slots)
			if got := numbers(surplus(slots, tt.keep, allButG)); got != tt.want {
				t.Errorf("%q go, want %q", got, tt.want)
			}
			if numbers(slots) != numbers(before) {
				t.Errorf("the caller's slots were modified: %s", numbers(slots))
			}
		})
	}
}

// Every leader removes the same slots, regardless of map iteration order.
func TestSurplusIsDeterministic(t *testing.T) {
	slots := group(t, "1:running@a 2:running@b 3:running@c 4:running@d 5:running@e 6:running@f")
	for range 50 {
		if got := numbers(surplus(slots, 2, allButG)); got != "6 5 4 3" {
			t.Fatalf("%s go, want 6 5 4 3", got)
		}
	}
}
