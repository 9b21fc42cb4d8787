package stats

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// maxEnded is how many finished tasks keep their history. A job may run thousands in an hour.
const maxEnded = 500

// parallel is how many tasks are measured at a time.
const parallel = 4

// lockTimeout is how long a caller waits for other callers' measurements.
const lockTimeout = 3 * time.Second

// Meter reads a host's counters; meter.Meter implements it. Its samples have no timestamp and are
// owned by the caller. fs.ErrNotExist means that the container was just removed. Implementations
// must be safe for concurrent use.
type Meter interface {
	// Container measures container i of a task, without the network.
	Container(t *clusterpb.Task, i int) (*statspb.Sample, error)
	// Network measures a task's traffic. pid is one of the task's processes.
	Network(t *clusterpb.Task, pid uint32) (*statspb.Sample, error)
	// NodeMemory returns the host's total memory in bytes.
	NodeMemory() int64
}

// Config configures a Sampler. All fields are required.
type Config struct {
	NodeName string
	// Tasks yields the tasks on the node, each with the status that the node observed last.
	Tasks iter.Seq2[*clusterpb.Task, *clusterpb.TaskStatus]
	Meter Meter
	Log   *slog.Logger
}

// Sampler measures the tasks of one node. It is safe for concurrent use.
type Sampler struct {
	statspb.UnimplementedStatsServiceServer

	cfg   Config
	epoch time.Time // point times are relative to this

	locked chan struct{} // guards tasks and sums; see lock
	tasks  map[string]*task
	sums   sums
}

// New returns a sampler. Until Run is called, it measures only on request.
func New(cfg Config) *Sampler {
	return &Sampler{cfg: cfg, epoch: time.Now(), locked: make(chan struct{}, 1), tasks: make(map[string]*task)}
}

// Run measures all tasks every usage.Period until ctx is done.
func (s *Sampler) Run(ctx context.Context) error {
	var previous time.Time
	for {
		if s.lock() {
			now := time.Now()
			s.refresh(&statspb.ListStatsRequest{})
			if !previous.IsZero() { // a rate needs two measurements
				s.sums.add(s.tasks, now.Sub(previous))
			}
			previous = now
			s.unlock()
		}
		if !wait.Sleep(ctx, usage.Period-time.Since(s.epoch)%usage.Period) {
			return nil
		}
	}
}

// lock reports whether it acquired the lock within lockTimeout. A read that hangs in the kernel cannot be canceled. The
// timeout keeps other callers from piling up behind such a read.
func (s *Sampler) lock() bool {
	select {
	case s.locked <- struct{}{}:
		return true
	case <-time.After(lockTimeout):
		return false
	}
}

func (s *Sampler) unlock() { <-s.locked }

// refresh measures the tasks that r selects and records which tasks have finished. s must be
// locked.
func (s *Sampler) refresh(r *statspb.ListStatsRequest) {
	statuses := make(map[string]*clusterpb.TaskStatus, len(s.tasks))
	// Measure concurrently: a scrape waits for all tasks, and measuring one task takes the kernel about 100 µs.
	var measuring errgroup.Group
	measuring.SetLimit(parallel)
	for of, status := range s.cfg.Tasks {
		statuses[of.GetId()] = status
		if lifecycle.Ended(status.GetState()) {
			continue
		}
		t := s.tasks[of.GetId()]
		if t == nil || t.about.GetEnded() {
			t = newTask(s.cfg, of)
			s.tasks[of.GetId()] = t
		}
		if !usage.Selects(r, t.about) || t.series != nil && !t.series.due(time.Since(s.epoch)) {
			continue
		}
		measuring.Go(func() error {
			if err := t.measure(s.cfg.Meter, of, status, time.Since(s.epoch)); err != nil && !t.logged {
				t.logged = true
				s.cfg.Log.Warn("cannot measure a task's resource usage", "task", of.GetId(), "err", err)
			}
			return nil
		})
	}
	_ = measuring.Wait() // failures were logged
	s.retire(statuses)
}

// retire ends the series of tasks that are no longer running, and deletes the oldest finished tasks.
func (s *Sampler) retire(statuses map[string]*clusterpb.TaskStatus) {
	now := time.Since(s.epoch)
	var ended []*task
	for id, t := range s.tasks {
		status, known := statuses[id]
		if known && !lifecycle.Ended(status.GetState()) {
			continue
		}
		if t.series == nil {
			delete(s.tasks, id)
			continue
		}
		if !t.about.GetEnded() {
			t.end(status, now)
		}
		ended = append(ended, t)
	}
	slices.SortFunc(ended, func(a, b *task) int { return cmp.Compare(b.series.latest.at, a.series.latest.at) })
	for i, t := range ended {
		if i >= maxEnded || now-t.series.latest.at > usage.Retention {
			delete(s.tasks, t.about.GetTaskId())
		}
	}
}
