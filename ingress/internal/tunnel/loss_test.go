package tunnel

import (
	"fmt"
	"slices"
	"testing"
)

func TestLoss(t *testing.T) {
	third, late := func(i int) bool { return i%3 != 0 }, func(i int) bool { return i < 5 }
	for name, tt := range map[string]struct {
		lossy   []string
		returns func(i int) bool
		want    string
	}{
		"this node":   {[]string{"0", "1", "2"}, third, "true 0"},
		"a peer":      {[]string{"1"}, third, "false 1"},
		"a busy host": {[]string{"0", "1", "2"}, late, "false 0"},
		"light loss":  {[]string{"0", "1", "2"}, func(i int) bool { return i != 3 }, "false 0"},
	} {
		var tracker Tracker
		paths := somePaths(3)
		run := func(lossy []string) (result string) {
			for round := range 15 {
				probed, _ := tracker.Next(paths)
				attempts := []int{1, 1, 1}
				for i, p := range probed {
					if slices.Contains(lossy, p.NodeID) {
						attempts[i] += round % 2
					}
				}
				tracker.Record(probed, []bool{true, true, true}, nil)
				suspects := tracker.Suspects(probed, attempts)
				var got []bool
				for i := range len(suspects) * burst {
					got = append(got, !slices.Contains(lossy, suspects[i/burst].NodeID) || tt.returns(i%burst))
				}
				tracker.RecordBursts(suspects, got)
				ofNode, ofPaths := tracker.Loss()
				result = fmt.Sprint(ofNode, len(ofPaths))
			}
			return result
		}
		if got := run(tt.lossy); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
		if got := run(nil); got != "false 0" {
			t.Errorf("%s: got %s after the loss", name, got)
		}
	}
}
