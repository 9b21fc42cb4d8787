package scale

import (
	"cmp"
	"slices"
	"sync"
	"testing"
	"time"
)

const loadedWorkers = 500

// BenchmarkSmallStart starts a service of three tasks twice a second, while 100,000 tasks are placed on 500 workers. It
// measures the time from the request until all three are recorded as running. The large services are created 50 at a
// time, as in BenchmarkScale. A service cannot have 100,000 replicas, so the second case has two services.
func BenchmarkSmallStart(b *testing.B) {
	tasks := loadedWorkers * cmp.Or(*tasksPerNode, 200)
	b.Run("many", func(b *testing.B) { benchmarkSmallStart(b, tasks/1000, 1000) })
	b.Run("two", func(b *testing.B) { benchmarkSmallStart(b, 2, tasks/2) })
}

func benchmarkSmallStart(b *testing.B, services, replicas int) {
	b.Helper()
	c := workload{workers: loadedWorkers}.start(b)
	c.Grow(loadedWorkers)
	var (
		mu   sync.Mutex
		took []time.Duration
	)
	sample := func() {
		start := time.Now()
		c.Deploy(1, 3, 1, nil)
		mu.Lock()
		defer mu.Unlock()
		took = append(took, time.Since(start))
	}
	var samples sync.WaitGroup
	placed := make(chan struct{})
	samples.Go(func() {
		for tick := time.Tick(500 * time.Millisecond); ; {
			select {
			case <-placed:
				return
			case <-tick:
				samples.Go(sample) // a slow start must not reduce the number of samples
			}
		}
	})
	tasks := float64(services * replicas)
	cpu := leaderCPU(b, c.Leader(), "deploy", func() {
		defer close(placed)
		start := time.Now()
		c.Deploy(services, replicas, inFlight, nil)
		report(b, "tasks/s", tasks/time.Since(start).Seconds())
	})
	samples.Wait()
	slices.Sort(took)
	report(b, "leader-cpu-µs/task", cpu*1e6/tasks)
	report(b, "assignment-messages/task", float64(c.Messages.Load())/tasks)
	report(b, "samples", float64(len(took)))
	report(b, "small-start-p50-s", took[len(took)/2].Seconds())
	report(b, "small-start-max-s", slices.Max(took).Seconds())
}
