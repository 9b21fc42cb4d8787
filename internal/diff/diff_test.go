package diff_test

import (
	"slices"
	"testing"

	"github.com/muster/muster/internal/diff"
)

func TestChanged(t *testing.T) {
	from := diff.Sorted(map[string]int{"same": 1, "removed": 2, "changed": 3})
	to := diff.Sorted(map[string]int{"same": 1, "changed": 4, "added": 5, "zero": 0})
	if got, want := diff.Union(from, to), []string{"changed", "removed", "same", "added", "zero"}; !slices.Equal(got, want) {
		t.Errorf("Union = %q, want %q", got, want)
	}
	got := diff.Changed(from, to, func(a, b int) bool { return a == b })
	if want := []string{"changed", "removed", "added"}; !slices.Equal(got, want) {
		t.Errorf("Changed = %q, want %q", got, want)
	}
}
