package engine

import (
	"cmp"
	"fmt"
	"slices"
)

// Damage returns the cause and the remedy for the first container whose record is damaged, or nil if there is none.
func Damage(e *Engine) error {
	damaged := slices.DeleteFunc(e.all(), func(c *container) bool { return c.damage == nil })
	if len(damaged) == 0 {
		return nil
	}
	c := slices.MinFunc(damaged, func(a, b *container) int { return cmp.Compare(a.id, b.id) })
	return fmt.Errorf(`a record is damaged (%w); restore the file and restart the daemon, or run "muster rm %.12s" and create the container again`, c.damage, c.id)
}
