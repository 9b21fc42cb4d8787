// Package group answers which volumes belong together, and must therefore be captured at one instant. Managers and
// nodes differ only in the writers that they can see. See ../DESIGN.md.
package group

import (
	"maps"
	"slices"
)

// Writers maps a volume's name to the volumes that its writers need. A writer is a task or a standalone container.
type Writers map[string][]string

// Add records a writer of volumes.
func (w Writers) Add(written ...string) { w.AddDependent(written, written) }

// AddDependent records a writer that needs the given volumes. One that it only reads joins the group of those that it
// writes, but not the reverse.
func (w Writers) AddDependent(written, needed []string) {
	for _, name := range written {
		w[name] = append(w[name], needed...)
	}
}

// Of returns the given volumes and all volumes that their writers need, directly or not, sorted.
func Of(w Writers, names ...string) []string {
	members := make(map[string]bool)
	for queue := slices.Clone(names); len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; !members[name] {
			members[name] = true
			queue = append(queue, w[name]...)
		}
	}
	return slices.Sorted(maps.Keys(members))
}
