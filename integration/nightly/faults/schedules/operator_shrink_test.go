package schedules

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// shrinkBudget limits the number of reruns for one failure.
const shrinkBudget = 60

// shrink removes ever shorter runs of turns from a failed history, for as long as a rerun has the same kind of violation.
func shrink[T actor](failed outcomeOf[T], rerun func([]turnOf[T]) outcomeOf[T]) outcomeOf[T] {
	kind, budget := errors.Unwrap(failed.violation), shrinkBudget
	for size := (len(failed.turns) + 1) / 2; size > 0; size /= 2 {
		for i := 0; i < len(failed.turns) && size < len(failed.turns) && budget > 0; budget-- {
			r := rerun(slices.Delete(slices.Clone(failed.turns), i, min(i+size, len(failed.turns))))
			if errors.Is(r.violation, kind) {
				failed = r
			} else {
				i += size
			}
		}
	}
	return failed
}

func TestShrinkKeepsTheStepsThatMatter(t *testing.T) {
	needed := []turn{{seed: 3}, {seed: 17}, {seed: 30}}
	run := func(turns []turn) outcome {
		kind := errRowsLost
		if slices.ContainsFunc(needed, func(n turn) bool { return !slices.Contains(turns, n) }) {
			kind = errRefused
		}
		return outcome{turns: turns, violation: fmt.Errorf("%w: detail", kind)}
	}
	var all []turn
	for i := range uint64(35) {
		all = append(all, turn{seed: i})
	}
	if got := shrink(run(all), run).turns; !slices.Equal(got, needed) {
		t.Errorf("got %v, want %v", got, needed)
	}
}
