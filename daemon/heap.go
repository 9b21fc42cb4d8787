package daemon

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/muster/muster/internal/wait"
)

const (
	heapCheckPeriod = 10 * time.Second
	// heapHeadroom is the amount of garbage, in bytes, above which the daemon runs the garbage collector more often
	// than Go's default. The collector runs at most twice as often as by default.
	heapHeadroom                   = 512 << 20
	minGCPercent, defaultGCPercent = 50, 100
)

// limitGarbage lowers the garbage collector's target as the heap grows, until ctx is done. By default, a manager of a
// large cluster would hold gigabytes of garbage. An explicit GOGC takes precedence.
func limitGarbage(ctx context.Context) error {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for current := defaultGCPercent; os.Getenv("GOGC") == "" && wait.Sleep(ctx, heapCheckPeriod); {
		metrics.Read(live)
		if next := gcPercent(live[0].Value.Uint64()); next != current {
			current = next
			debug.SetGCPercent(next)
		}
	}
	return nil
}

func gcPercent(liveBytes uint64) int {
	return max(minGCPercent, int(defaultGCPercent*heapHeadroom/max(liveBytes, heapHeadroom)))
}
