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
	if os.Getenv("GOGC") == "" {
		tuneGC(ctx, gcPercent)
	}
	return nil
}

// tuneGC sets the garbage collector's target as a function of the live heap, until ctx is done.
func tuneGC(ctx context.Context, percent func(liveBytes uint64) int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for current, running := 0, true; running; running = wait.Sleep(ctx, wait.UntilTick(heapCheckPeriod)) {
		metrics.Read(live)
		if next := percent(live[0].Value.Uint64()); next != current {
			current = next
			debug.SetGCPercent(next)
		}
	}
}

func gcPercent(liveBytes uint64) int {
	return max(minGCPercent, int(defaultGCPercent*heapHeadroom/max(liveBytes, heapHeadroom)))
}

// proxyGCPercent allows about proxyHeadroom of garbage. The proxy's live heap is usually a few MiB, so by default a
// busy proxy would collect garbage dozens of times a second.
func proxyGCPercent(liveBytes uint64) int {
	const proxyHeadroom, smallHeap = 32 << 20, 4 << 20
	return max(defaultGCPercent, int(defaultGCPercent*proxyHeadroom/max(liveBytes, smallHeap)))
}
