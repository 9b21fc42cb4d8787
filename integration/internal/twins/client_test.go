package twins

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func TestLongestOutage(t *testing.T) {
	// Each character is a second, with a success (+), a failure (-) or no probe.
	for probes, want := range map[string]time.Duration{
		"++++":       0,
		"+      +":   0,
		"+-+-+-+":    0,
		"+--+----+-": 3 * time.Second,
		"++-  ---":   5 * time.Second,
	} {
		var c client
		start := time.Now()
		for i, result := range slices.Backward([]byte(probes)) {
			s := sample{start: start.Add(time.Duration(i) * time.Second)}
			if result == '-' {
				s.err = errors.New("refused")
			}
			if result != ' ' {
				c.samples = append(c.samples, s)
			}
		}
		if have := c.longestOutage(start).Duration; have != want {
			t.Errorf("the longest outage of %q is %v, want %v", probes, have, want)
		}
	}
}
