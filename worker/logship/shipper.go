// Package logship runs the log drivers. It reads the files that package tasklog writes, sends their
// lines to receivers and records its position, so a receiver can never block a task. See DESIGN.md.
package logship

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/worker/logship/driver"
	"github.com/muster/muster/worker/tasklog"
)

// The undelivered log of a removed container is kept for keepRemoved. The shorter duration lastChance applies if there
// are too many such logs, or if the node leaves its cluster.
const (
	keepRemoved     = time.Hour
	lastChance      = 5 * time.Second
	maxRemoved      = 1000
	maxRemovedBytes = 1 << 30
)

// Config configures a Shipper. All fields but Standalone are required.
type Config struct {
	// StateDir is the executor's state directory.
	StateDir string
	// Limits are the node's default json-file limits, for services that set none.
	Limits tasklog.Limits
	// Standalone selects the logs of standalone containers instead of the logs of tasks. Standalone containers have a
	// shipper of their own, because they outlive the node's membership in a cluster.
	Standalone bool
	Log        *slog.Logger
}

// Shipper ships the logs of a node's containers. Its methods may be called concurrently for
// different containers, but calls for one container must be serialized.
type Shipper struct {
	cfg    Config
	reader *tasklog.Reader
	health *health
	added  wait.Signal // wakes Run

	mu         sync.Mutex
	forwarders map[string]*forwarder // by container
	unstarted  []*forwarder
}

// New returns a shipper. Its Run method resumes where the previous shipper stopped. Damaged files are logged and do not
// keep the node from working.
func New(cfg Config) *Shipper {
	s := &Shipper{
		cfg: cfg, reader: &tasklog.Reader{StateDir: cfg.StateDir}, health: newHealth(cfg.Log),
		added: wait.NewSignal(), forwarders: make(map[string]*forwarder),
	}
	ids, err := tasklog.Tasks(cfg.StateDir)
	if err != nil {
		cfg.Log.Error("cannot resume log drivers", "err", err)
	}
	for _, id := range slices.DeleteFunc(ids, cfg.excludes) {
		r, err := loadRoute(s.dir(id))
		if err == nil {
			err = s.addForwarder(r)
		}
		if err != nil {
			cfg.Log.Error("cannot resume a log driver", "container", id, "err", err)
		}
	}
	return s
}

func (s *Shipper) dir(id string) string { return tasklog.TaskDir(s.cfg.StateDir, id) }

// Add sets up the log driver of a container, without contacting its receiver. It is idempotent.
func (s *Shipper) Add(c Container) error {
	r, err := routeOf(c)
	if err != nil || !r.forwards() && len(r.Source.Details()) == 0 {
		return err
	}
	if err := r.save(s.dir(r.Source.ID)); err != nil {
		return fmt.Errorf("store the settings of the log driver: %w", err)
	}
	return s.addForwarder(r)
}

// addForwarder creates a forwarder for a route, unless the route needs none or already has one.
func (s *Shipper) addForwarder(r route) error {
	cfg, err := r.config()
	if err != nil || !r.forwards() {
		return err
	}
	cfg.MaxSize, cfg.MaxFiles = cmp.Or(cfg.MaxSize, s.cfg.Limits.MaxSize), cmp.Or(cfg.MaxFiles, s.cfg.Limits.MaxFiles)
	dir := s.dir(r.Source.ID)
	f := &forwarder{
		source: r.Source, cfg: cfg, dir: dir, reader: s.reader, health: s.health,
		removed: make(chan struct{}), done: loadCheckpoint(dir), portion: math.MaxInt32,
	}
	if f.driver, err = driver.New(cfg, r.Source, dir); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forwarders[r.Source.ID] == nil {
		s.forwarders[r.Source.ID], s.unstarted = f, append(s.unstarted, f)
	}
	s.added.Notify()
	return nil
}

// Run ships lines until ctx is done. It is called once.
func (s *Shipper) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.added:
		}
		s.mu.Lock()
		for _, f := range s.unstarted {
			wg.Go(func() {
				if f.run(ctx) {
					s.discard(f)
				}
			})
		}
		s.unstarted = nil
		s.mu.Unlock()
	}
}

// discard deletes a forwarder and its log. If that fails, the worker's next scan for leftovers
// finds the log.
func (s *Shipper) discard(f *forwarder) {
	s.mu.Lock()
	delete(s.forwarders, f.source.ID)
	s.mu.Unlock()
	if err := tasklog.Remove(s.cfg.StateDir, f.source.ID); err != nil {
		s.cfg.Log.Error("cannot remove a log", "container", f.source.Name, "err", err)
	}
}

// Remove deletes the log of a permanently stopped container, either immediately or in the
// background once its last lines are delivered. It is idempotent, and must be called again if the
// log still exists after a restart.
func (s *Shipper) Remove(id string) error {
	dir := s.dir(id)
	if s.markRemoved(id, tasklog.Trim(dir, loadCheckpoint(dir).At)) {
		return nil
	}
	return tasklog.Remove(s.cfg.StateDir, id)
}

// markRemoved notifies a container's forwarder of the removal, and reports whether the forwarder
// exists.
func (s *Shipper) markRemoved(id string, size int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.forwarders[id]
	if f == nil || !f.deadline.IsZero() {
		return f != nil
	}
	count, total := 1, size
	for _, other := range s.forwarders {
		if !other.deadline.IsZero() {
			count, total = count+1, total+other.size
		}
	}
	keep := keepRemoved
	if count > maxRemoved || total > maxRemovedBytes {
		keep = lastChance
	}
	f.deadline, f.size = time.Now().Add(keep), size
	close(f.removed)
	return true
}

// Drain delivers as many lines as possible within five seconds and deletes the logs. Call it when the node leaves its
// cluster, after Run has returned and all containers are removed.
func (s *Shipper) Drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastChance)
	defer cancel()
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.forwarders))
	s.mu.Unlock()
	var wg sync.WaitGroup
	for _, f := range all {
		wg.Go(func() {
			if !f.run(ctx) {
				f.abandon()
			}
			s.discard(f)
		})
	}
	wg.Wait()
}

// Read is like [tasklog.Reader.Read], but adds the container's attributes if requested.
func (s *Shipper) Read(ctx context.Context, id string, o *logspb.LogOptions, emit func(*logspb.LogMessage) error) error {
	if !o.GetDetails() {
		return s.reader.Read(ctx, id, o, emit)
	}
	// Load the attributes only when the first line arrives, because a followed container may not exist yet.
	details := sync.OnceValues(func() (map[string]string, error) {
		r, err := loadRoute(s.dir(id))
		return r.Source.Details(), err
	})
	return s.reader.Read(ctx, id, o, func(m *logspb.LogMessage) (err error) {
		if m.Attrs, err = details(); err != nil {
			return err
		}
		return emit(m)
	})
}
