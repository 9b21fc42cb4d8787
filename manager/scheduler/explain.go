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
	// rejections has the codes of the nodes' reasons, sorted.
	rejections []clusterpb.TaskStatus_Rejection
}

// explain returns the reason why no node can take a task of the group. The "rejections" argument counts the nodes
// by reason.
func (g *group) explain(rejections map[reason]int) pendingReason {
	if g.broken != nil {
		return pendingReason{text: g.broken.Error()}
	}
	if len(rejections) == 0 {
		return pendingReason{text: noSuitableNode + ": the cluster has none", code: clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE}
	}
	reasons := slices.SortedFunc(maps.Keys(rejections), func(a, b reason) int {
		return cmp.Or(cmp.Compare(rejections[b], rejections[a]), cmp.Compare(a, b))
	})
	parts, codes := make([]string, len(reasons)), make([]clusterpb.TaskStatus_Rejection, len(reasons))
	for i, r := range reasons {
		nodes := "1 node"
		if n := rejections[r]; n != 1 {
			nodes = fmt.Sprintf("%d nodes", n)
		}
		parts[i], codes[i] = fmt.Sprintf(string(r), nodes), r.code()
	}
	slices.Sort(codes)
	return pendingReason{noSuitableNode + " (" + strings.Join(parts, "; ") + ")", clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE, slices.Compact(codes)}
}

// code returns the code of a reason.
func (r reason) code() clusterpb.TaskStatus_Rejection {
	switch r {
	case notReady:
		return clusterpb.TaskStatus_REJECTION_NODE_UNAVAILABLE
	case noCPU:
		return clusterpb.TaskStatus_REJECTION_CPU
	case noMemory:
		return clusterpb.TaskStatus_REJECTION_MEMORY
	case tainted:
		return clusterpb.TaskStatus_REJECTION_TAINT
	case notMatching, badCondition:
		return clusterpb.TaskStatus_REJECTION_CONSTRAINT
	case notSelected:
		return clusterpb.TaskStatus_REJECTION_NODE_SELECTOR
	case noNeighbor:
		return clusterpb.TaskStatus_REJECTION_AFFINITY
	case badNeighbor:
		return clusterpb.TaskStatus_REJECTION_ANTI_AFFINITY
	case badPlatform:
		return clusterpb.TaskStatus_REJECTION_PLATFORM
	case noDevice:
		return clusterpb.TaskStatus_REJECTION_DEVICE
	case badTopology:
		return clusterpb.TaskStatus_REJECTION_VOLUME_TOPOLOGY
	case staleCopy:
		return clusterpb.TaskStatus_REJECTION_SUPERSEDED_VOLUME
	case portInUse:
		return clusterpb.TaskStatus_REJECTION_HOST_PORT
	case tooMany:
		return clusterpb.TaskStatus_REJECTION_MAX_PER_NODE
	default: // the text names the kind of resource
		return clusterpb.TaskStatus_REJECTION_GENERIC_RESOURCE
	}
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
