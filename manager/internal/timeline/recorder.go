// Package timeline records the findings and the changes of the leader, and builds timelines from the milestones. See
// DESIGN.md.
package timeline

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/findings"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// markerName is an empty file whose modification time is when this manager last had a leader.
	markerName = "last-leader"
	// markerPeriod is how often that time is renewed.
	markerPeriod = time.Minute
	// attrLastLeader is the attribute of a leader's event that has the last time at which a leader is known to have existed.
	attrLastLeader = "last-leader"
	component      = "timeline"
	// yieldWrites is the number of log writes for which a new leader records nothing, and maxYield limits that time.
	yieldWrites, maxYield = 6, 2 * time.Second
)

// Recorder proposes the events that no change of the state causes.
type Recorder struct {
	store   *raftstore.Store
	marker  string
	log     *slog.Logger
	created time.Time
	// lastLed is the end of this process's last term. Before its first, it is the time of the marker, if there is one.
	lastLed time.Time
}

// NewRecorder returns a Recorder that keeps its marker in dir, or has none if dir is empty.
func NewRecorder(store *raftstore.Store, dir string, log *slog.Logger) *Recorder {
	r := &Recorder{store: store, log: log, created: time.Now()}
	if dir != "" {
		r.marker = filepath.Join(dir, markerName)
	}
	if info, err := os.Stat(r.marker); err == nil {
		r.lastLed = info.ModTime()
	}
	return r
}

// Run renews the marker until ctx is done. The marker dates an outage of all managers, because an idle cluster does not
// write to its log.
func (r *Recorder) Run(ctx context.Context) error {
	for r.marker != "" && wait.Sleep(ctx, wait.UntilTick(markerPeriod)) {
		if leader, _ := r.store.Leader(); leader == "" {
			continue
		}
		if err := touch(r.marker); err != nil {
			r.log.DebugContext(ctx, "the next gap in the timeline may start too early", "err", err)
		}
	}
	return nil
}

func touch(path string) error {
	err := os.Chtimes(path, time.Time{}, time.Now())
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	return os.Chtimes(path, time.Time{}, time.Now())
}

// Election is the record that this manager has become the leader.
type Election struct {
	// notes is empty in an older state format.
	notes []*raftpb.Change
	// delay lets the writes that have waited for a leader go first.
	delay time.Duration
}

// Election returns the argument of [Recorder.Lead]. Call it before the term's first proposal.
func (r *Recorder) Election() Election {
	st := r.store.State()
	if !feature.Timeline.In(st.Cluster()) {
		return Election{}
	}
	delay := min(yieldWrites*raftstore.StatsOf(r.store).LastWrite, maxYield)
	note := &eventspb.Note{Type: event.Node, Id: r.store.ID(), Action: event.Leader}
	if at := r.lastLeader(st); !at.IsZero() {
		note.Attributes = map[string]string{attrLastLeader: at.UTC().Format(time.RFC3339)}
		if time.Since(at) >= minGap {
			delay = 0 // the gap would be lost if the term ended first
		}
	}
	return Election{[]*raftpb.Change{state.Note(note)}, delay}
}

// lastLeader returns the latest time before this term at which the cluster is known to have had a leader.
func (r *Recorder) lastLeader(st *state.State) time.Time {
	times := []time.Time{raftstore.StatsOf(r.store).LastLeader, r.lastLed}
	if st.Time.Before(r.created) { // a later command may belong to this term
		times = append(times, st.Time)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// Lead records the election, and then the starts and the ends of findings until the term ends. It returns nil.
func (r *Recorder) Lead(term context.Context, election Election, w *findings.Watcher) error {
	wait.Sleep(term, election.delay)
	r.propose(term, election.notes...)
	t := newTracker()
	w.Follow(term, func(current findings.Snapshot) bool {
		st := r.store.State()
		if !feature.Timeline.In(st.Cluster()) {
			return false
		}
		events, isPending := t.plan(st, r.store.Milestones.Saved().GetOpen(), current, time.Now())
		var notes []*raftpb.Change
		for _, e := range events {
			notes = append(notes, state.Note(&eventspb.Note{Event: e}))
		}
		r.propose(term, notes...)
		return isPending
	})
	r.lastLed = time.Now() // raft does not notice a term that ends because of a stalled disk
	return nil
}

func (r *Recorder) propose(term context.Context, notes ...*raftpb.Change) {
	if err := r.store.Propose(event.ByComponent(term, component), notes...); err != nil && term.Err() == nil {
		r.log.WarnContext(term, "cannot record events", "err", err)
	}
}
