package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// explain returns the reason why no node can take a task of the group. The "refused" argument counts the rejected nodes
// by reason.
func (g *group) explain(refused map[reason]int) string {
	if g.broken != nil {
		return g.broken.Error()
	}
	if len(refused) == 0 {
		return "no suitable node: the cluster has none"
	}
	reasons := slices.SortedFunc(maps.Keys(refused), func(a, b reason) int {
		return cmp.Or(cmp.Compare(refused[b], refused[a]), cmp.Compare(a, b))
	})
	parts := make([]string, len(reasons))
	for i, r := range reasons {
		nodes := "1 node"
		if n := refused[r]; n != 1 {
			nodes = fmt.Sprintf("%d nodes", n)
		}
		parts[i] = fmt.Sprintf(string(r), nodes)
	}
	return "no suitable node (" + strings.Join(parts, "; ") + ")"
}

// oldest returns the creation time of the group's oldest task.
func oldest(g *group) time.Time {
	first := g.tasks[0].GetCreatedAt().AsTime()
	for _, t := range g.tasks[1:] {
		if at := t.GetCreatedAt().AsTime(); at.Before(first) {
			first = at
		}
	}
	return first
}
