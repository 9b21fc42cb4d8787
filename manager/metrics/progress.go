package metrics

import (
	"context"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// Run counts task transitions while this manager is the leader, until ctx is done.
func (e *Exporter) Run(ctx context.Context) error {
	store := e.cfg.Store
	sub := store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindTask || r.Kind == state.KindService })
	defer sub.Close()
	before, _ := sub.TakeState()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-sub.C:
		}
		st, changed := sub.TakeState()
		isLeader := store.IsLeader()
		for ref := range changed {
			if ref.Kind == state.KindService {
				e.progress.prune(st, ref.ID)
			} else if isLeader {
				e.progress.countRef(before, st, ref)
			}
		}
		before = st
	}
}

// progress counts task transitions.
type progress struct {
	scheduling, starting prometheus.Histogram

	mu       sync.Mutex
	failures map[string]failures // by service ID
}

type failures struct{ all, oom float64 }

func newProgress() *progress {
	delay := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(0.005, 2, 17)})
	}
	return &progress{
		scheduling: delay("muster_scheduling_delay_seconds", "Time from the creation of a task until it has a node."),
		starting:   delay("muster_start_delay_seconds", "Time from the creation of a task until it runs."),
		failures:   make(map[string]failures),
	}
}

// countRef records the transitions of a changed task. A task that was just assigned has a second Ref with an empty
// node ID. That Ref is ignored, so that the task is counted once.
func (p *progress) countRef(before, now *state.State, ref state.Ref) {
	if t, exists := now.Task(ref.ID); exists && t.GetNodeId() == ref.Node {
		was, _ := before.Task(ref.ID)
		p.count(was, t)
		p.prune(now, t.GetServiceId()) // the task's service may already have been removed
	}
}

// count records the transitions between the previous and the current version of a task. The previous
// version is nil for a new task.
func (p *progress) count(was, is *clusterpb.Task) {
	// Clamp the age at zero, because the two timestamps may come from leaders whose clocks differ.
	age := func(at *timestamppb.Timestamp) float64 {
		return max(0, at.AsTime().Sub(is.GetCreatedAt().AsTime()).Seconds())
	}
	if was.GetNodeId() == "" && is.GetNodeId() != "" {
		p.scheduling.Observe(age(is.GetStatus().GetAppliedAt()))
	}
	if was.GetRunningAt() == nil && is.GetRunningAt() != nil {
		p.starting.Observe(age(is.GetRunningAt()))
	}
	added := newFailures(was.GetStatus(), is.GetStatus())
	if added.all == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.failures[is.GetServiceId()]
	p.failures[is.GetServiceId()] = failures{f.all + added.all, f.oom + added.oom}
}

// newFailures counts the restarts in place and the failure of a task between two of its statuses.
func newFailures(was, is *clusterpb.TaskStatus) (f failures) {
	for i, c := range is.GetContainers() {
		exits := inplace.NewExits(pod.StatusAt(was, i), c)
		f.all += float64(exits)
		if exits > 0 && c.GetLastExit().GetOomKilled() {
			f.oom++
		}
	}
	if !lifecycle.IsFailure(was.GetState()) && lifecycle.IsFailure(is.GetState()) {
		f.all++
		if slices.ContainsFunc(is.GetContainers(), (*clusterpb.ContainerStatus).GetOomKilled) {
			f.oom++
		}
	}
	return f
}

// prune deletes the failure counts of a removed service.
func (p *progress) prune(st *state.State, serviceID string) {
	if _, exists := st.Service(serviceID); !exists {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.failures, serviceID)
	}
}

func (p *progress) failuresOf(serviceID string) failures {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failures[serviceID]
}
