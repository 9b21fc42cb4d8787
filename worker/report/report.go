// Package report queues the task statuses that a node observed until the managers have recorded
// them.
package report

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// While more than burstSize tasks are starting, their progress is sent once per burstDelay. The delay reduces load,
// because each batch is a raft write, and may update every node.
const (
	burstSize  = 16
	burstDelay = 250 * time.Millisecond
)

// Queue stores at most one status per task. The newest supersedes earlier ones, since observed
// state only advances. A terminal state is never replaced, and is removed only once it is recorded
// or its task is deleted. Memory is therefore bounded by the number of tasks. Queue is safe for
// concurrent use.
type Queue struct {
	wake func()

	mu       sync.Mutex
	sequence uint64 // of the last batch
	entries  map[string]*entry
	starting map[string]bool // tasks whose newest status is before RUNNING
	due      bool            // the unsent statuses must not wait any longer
	timer    *time.Timer     // sets due; nil if no status is waiting
}

// entry is a status that is not known to be recorded.
type entry struct {
	status *clusterpb.TaskStatus
	// sentIn is the sequence number of the batch it was sent in; 0 while unsent.
	sentIn uint64
}

// New returns an empty queue. It calls wake, which must not block, when there
// may be something to send.
func New(wake func()) *Queue {
	return &Queue{wake: wake, entries: make(map[string]*entry), starting: make(map[string]bool)}
}

// Put queues a status, which the caller must not modify afterward. A status that is behind the
// queued one is dropped.
func (q *Queue) Put(taskID string, status *clusterpb.TaskStatus) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entries[taskID]; e != nil {
		if !lifecycle.Advances(e.status.GetState(), status.GetState()) || proto.Equal(e.status, status) {
			return
		}
	}
	q.entries[taskID] = &entry{status: status}
	if status.GetState() < lifecycle.Running {
		q.starting[taskID] = true
	}
	isProgress := q.starting[taskID] && status.GetState() <= lifecycle.Running
	if status.GetState() >= lifecycle.Running {
		delete(q.starting, taskID)
	}
	if !isProgress || len(q.starting) <= burstSize {
		q.flush()
	} else if q.timer == nil {
		q.timer = time.AfterFunc(burstDelay, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.flush()
		})
	}
}

// flush releases all unsent statuses. q.mu must be held.
func (q *Queue) flush() {
	if q.timer != nil {
		q.timer.Stop()
	}
	q.due, q.timer = true, nil
	q.wake()
}

// Restate queues a recently read status. It does nothing if the task already has a queued status, because the queued
// status may be newer.
func (q *Queue) Restate(taskID string, status *clusterpb.TaskStatus) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.entries[taskID] == nil {
		q.entries[taskID] = &entry{status: status}
		q.flush()
	}
}

// Forget drops the status of a task that the managers no longer have.
func (q *Queue) Forget(taskID string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.entries, taskID)
	delete(q.starting, taskID)
}

// Batch returns the unsent statuses, sorted by task ID, or nil if none is due.
func (q *Queue) Batch() *dispatchpb.ReportStatuses {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.due {
		return nil
	}
	q.due = false
	var reports []*dispatchpb.TaskReport
	for id, e := range q.entries {
		if e.sentIn == 0 {
			e.sentIn = q.sequence + 1
			reports = append(reports, &dispatchpb.TaskReport{TaskId: id, Status: e.status})
		}
	}
	if len(reports) == 0 {
		return nil
	}
	q.sequence++
	slices.SortFunc(reports, func(a, b *dispatchpb.TaskReport) int { return cmp.Compare(a.GetTaskId(), b.GetTaskId()) })
	return &dispatchpb.ReportStatuses{Sequence: q.sequence, Reports: reports}
}

// Recorded drops the statuses that were sent in batches up to the given sequence number. The managers have replicated
// those statuses.
func (q *Queue) Recorded(sequence uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, e := range q.entries {
		if e.sentIn != 0 && e.sentIn <= sequence {
			delete(q.entries, id)
		}
	}
}

// Resend marks all unrecorded statuses as unsent. Call it after a session has ended.
func (q *Queue) Resend() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.entries {
		e.sentIn = 0
	}
	q.flush()
}

// Has reports whether a status of the task is not recorded yet.
func (q *Queue) Has(taskID string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.entries[taskID] != nil
}

// Len returns how many statuses are not recorded.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.entries)
}
