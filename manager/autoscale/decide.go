package autoscale

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// minUpStep is the number of replicas that one scale-up step may add by default, even if that more than doubles the
// replica count.
const minUpStep = 4

// history holds the recommendations for one service, oldest first.
type history []recommendation

type recommendation struct {
	at       time.Time
	replicas uint32
}

// decide returns the replica count to apply now, given the recommendation c. It also returns the
// history for the next call, which is expected one interval later.
func decide(svc *clusterpb.Service, c choice, before history, now time.Time) (choice, history) {
	p, current := autoscale.Policy(svc), spec.Replicas(svc.GetSpec())
	up, down := p.GetUpWindow().AsDuration(), autoscale.DownWindow(p)
	h := append(slices.Clip(before), recommendation{now, c.replicas})
	switch {
	case len(before) == 0: // on the first round, wait: the previous leader may have just scaled
		c = c.withReplicas(current, "waiting for a second measurement")
	case c.replicas > current:
		lowest, _ := h.span(now.Add(-up))
		c = c.withReplicas(max(current, lowest), "held back by the up window of %s", up)
		step := cmp.Or(p.GetUpStep(), max(current, minUpStep))
		c = c.withReplicas(current+min(c.replicas-current, step), "at most %d more at a time", step)
	case !rollout.IsOver(svc.GetUpdate().GetState()) && !kubepod.RolloutSkips(svc.GetSpec(), 1):
		c = c.withReplicas(current, "no replica is removed until the rollout is over")
	default:
		_, highest := h.span(now.Add(-down))
		c = c.withReplicas(min(current, highest), "held back by the down window of %s", down)
		step := cmp.Or(p.GetDownStep(), current)
		c = c.withReplicas(current-min(current-c.replicas, step), "at most %d fewer at a time", step)
	}
	return c, h[max(0, h.indexAt(now.Add(-max(up, down)))):]
}

// indexAt returns the index of the last recommendation made at or before t, or -1.
func (h history) indexAt(t time.Time) int {
	for i, r := range slices.Backward(h) {
		if !r.at.After(t) {
			return i
		}
	}
	return -1
}

// span returns the lowest and highest recommendations since a time. If the history does not reach
// back that far, it returns the widest possible range.
func (h history) span(since time.Time) (lowest, highest uint32) {
	first := h.indexAt(since)
	if first < 0 {
		return 0, math.MaxUint32
	}
	lowest = math.MaxUint32
	for _, r := range h[first:] {
		lowest, highest = min(lowest, r.replicas), max(highest, r.replicas)
	}
	return lowest, highest
}
