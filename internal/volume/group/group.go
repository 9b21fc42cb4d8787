// Package group finds the volumes that must be captured at one instant because they share a writer.
package group

import "slices"

// Groups maps the name of a volume to the sorted names of its group, which includes the volume.
type Groups map[string][]string

// Join merges the groups of the given volumes, and returns the result.
func (g Groups) Join(names []string) []string {
	merged := slices.Clone(names)
	for _, name := range names {
		merged = append(merged, g[name]...)
	}
	slices.Sort(merged)
	merged = slices.Clip(slices.Compact(merged))
	for _, name := range group {
		g[name] = group
	}
	return group
}
