package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// noSuitableNode starts the reason of a task that every node has rejected. Older clients match on this text.
const noSuitableNode = "no suitable node"

// pendingReason is the reason why a task is pending. Most reasons have no code.
type pendingReason struct {
	text string
	code clusterpb.TaskStatus_Reason
}

// explain returns the reason why no node can take a task of the group. The "rejections" argument counts the nodes
// by reason.
func (g *group) explain(rejections map[reason]int) pendingReason {
	if g.broken != nil {
		return pendingReason{text: g.broken.Error()}
	}
	if len(rejections) == 0 {
		return pendingReason{noSuitableNode + ": the cluster has none", clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE}
	}
	reasons := slices.SortedFunc(maps.Keys(rejections), func(a, b reason) int {
		return cmp.Or(cmp.Compare(rejections[b], rejections[a]), cmp.Compare(a, b))
	})
	parts := make([]string, len(reasons))
	for i, r := range reasons {
		nodes := "1 node"
		if n := rejections[r]; n != 1 {
			nodes = fmt.Sprintf("%d nodes", n)
		}
		parts[i] = fmt.Sprintf(string(r), nodes)
	}
	return pendingReason{noSuitableNode + " (" + strings.Join(parts, "; ") + ")", clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE}
}

// oldest returns the creation time of the group's oldest task.
func (g *group) oldest() time.Time {
	first := g.tasks[0].GetCreatedAt().AsTime()
	for _, t := range g.tasks[1:] {
		if at := t.GetCreatedAt().AsTime(); at.Before(first) {
			first = at
		}
	}
	return first
}
