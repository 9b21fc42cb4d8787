package examine

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/internal/wait"
)

// recheckDelay is the time that the data plane gets to finish pending changes and repairs.
const recheckDelay = time.Second

// persistentDifferences checks for differences twice, with a delay, and returns those found both times. If only one
// check finds a difference, that difference is irrelevant to a diagnosis: either it has been repaired, or it was
// transient, for example while tasks started or stopped.
func persistentDifferences(ctx context.Context, diff func(context.Context) ([]string, error)) ([]string, error) {
	first, err := diff(ctx)
	if err != nil || len(first) == 0 {
		return nil, err
	}
	if !wait.Sleep(ctx, recheckDelay) {
		return nil, context.Cause(ctx)
	}
	again, err := diff(ctx)
	return slices.DeleteFunc(again, func(line string) bool { return !slices.Contains(first, line) }), err
}
