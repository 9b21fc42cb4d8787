package examine

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/internal/wait"
)

// settles is how long the data plane has to finish pending changes and repairs.
const settles = time.Second

// persistentDifferences checks for differences twice, with a delay, and returns those found both times. The
// others were transient, for example while tasks start and stop, or have been repaired. They are
// irrelevant to a diagnosis.
func persistentDifferences(ctx context.Context, look func(context.Context) ([]string, error)) ([]string, error) {
	first, err := look(ctx)
	if err != nil || len(first) == 0 {
		return nil, err
	}
	if !wait.Sleep(ctx, settles) {
		return nil, context.Cause(ctx)
	}
	again, err := look(ctx)
	return slices.DeleteFunc(again, func(line string) bool { return !slices.Contains(first, line) }), err
}
