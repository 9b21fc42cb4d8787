package judge

import (
	"fmt"
	"slices"
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
)

// maxSkew is how far a clock may be from the others. One that is synchronized is
// within milliseconds.
const maxSkew = 5 * time.Second

// bounds are the least and the most that a node's clock can be ahead of the asker's,
// given that no message arrives before it is sent (RFC 5905, section 8).
func (r Report) bounds() (least, most time.Duration) {
	return r.Answer.GetAnsweredAt().AsTime().Sub(r.Received), r.Answer.GetReceivedAt().AsTime().Sub(r.Sent)
}

// aheadOf is how far the node's clock is provably ahead of one that is ref ahead of
// the asker's; negative if behind. A slow answer therefore never looks like skew.
func (r Report) aheadOf(ref time.Duration) time.Duration {
	least, most := r.bounds()
	return max(least-ref, min(0, most-ref))
}

// Skew is how far the clock of a node that answered is ahead of the median of all, since the
// asker's may be the wrong one. Of two medians the one nearer to the asker's counts.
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

// ClockFinding says that a node's clock is off; nil if it is not.
func ClockFinding(r Report, all map[string]Report) *whypb.Finding {
	if r.Answer == nil {
		return nil
	}
	skew, way := r.Skew(all), "ahead of"
	if skew.Abs() <= maxSkew {
		return nil
	}
	if skew < 0 {
		way = "behind"
	}
	return &whypb.Finding{Cause: whypb.Cause_CAUSE_CLOCK_SKEW, Text: fmt.Sprintf("its clock is %s %s the cluster's", span(skew.Abs()), way)}
}
