package judge

import (
	"fmt"
	"slices"
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
)

// maxSkew is the tolerated clock offset between nodes. A synchronized clock is accurate to
// milliseconds.
const maxSkew = 5 * time.Second

// bounds returns the minimum and maximum amount by which a node's clock is ahead of the caller's. The
// bounds follow from the fact that no message arrives before it is sent (RFC 5905, section 8).
func (r Report) bounds() (least, most time.Duration) {
	return r.Answer.GetAnsweredAt().AsTime().Sub(r.Received), r.Answer.GetReceivedAt().AsTime().Sub(r.Sent)
}

// aheadOf returns how far the node's clock is provably ahead of a reference clock, or a negative value if the node's
// clock is behind. The "ref" argument is the offset of the reference clock from the caller's clock. Because only the
// provable offset counts, a slow response never looks like skew.
func (r Report) aheadOf(ref time.Duration) time.Duration {
	least, most := r.bounds()
	return max(least-ref, min(0, most-ref))
}

// Skew returns how far the clock of a responding node is ahead of the median of all nodes. The median is the
// reference because the caller's own clock may be wrong. With an even number of nodes, any time between the two
// middle clocks is a median, and Skew uses the median nearest to the caller's clock.
func (r Report) Skew(all map[string]Report) time.Duration {
	var offsets []time.Duration
	for _, other := range all {
		if other.Answer != nil {
			offsets = append(offsets, other.aheadOf(0))
		}
	}
	slices.Sort(offsets)
	median := max(offsets[(len(offsets)-1)/2], min(0, offsets[len(offsets)/2]))
	return r.aheadOf(median)
}

// ClockFinding returns a finding if a node's clock is skewed, or nil.
func ClockFinding(r Report, all map[string]Report) *whypb.Finding {
	if r.Answer == nil {
		return nil
	}
	skew, direction := r.Skew(all), "ahead of"
	if skew.Abs() <= maxSkew {
		return nil
	}
	if skew < 0 {
		direction = "behind"
	}
	return &whypb.Finding{Cause: whypb.Cause_CAUSE_CLOCK_SKEW, Text: fmt.Sprintf("its clock is %s %s the cluster's", formatDuration(skew.Abs()), direction)}
}
