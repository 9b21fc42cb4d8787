package state

import (
	"errors"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// State is the complete cluster state after one log entry. The State and the objects that it
// returns are immutable: clone an object before changing it.
type State struct {
	// Index is the index of the last applied command, or 0 before the first.
	Index uint64
	// Time is when the leader proposed the last applied command, by the leader's clock. Time moves backward if the
	// leader's clock is behind the previous leader's clock. The timestamps from which delays are measured then move
	// back by the same amount.
	Time time.Time

	queries
}

// NewState returns the state before the first command.
func NewState() *State { return &State{queries: &database{objects: newObjects()}} }

// Refs returns a Ref for every object.
func (s *State) Refs() []Ref {
	var refs []Ref
	for _, t := range objectsOf(s).tables() {
		for r := range t.refs() {
			refs = append(refs, r)
		}
	}
	return refs
}

// snapshotItems yields every object as a snapshot item.
func snapshotItems(s *State) iter.Seq[*raftpb.SnapshotItem] {
	return func(yield func(*raftpb.SnapshotItem) bool) {
		for _, t := range objectsOf(s).tables() {
			for item := range t.items() {
				if !yield(item) {
					return
				}
			}
		}
	}
}

// tx builds the next State by applying one command.
type tx struct {
	index uint64
	now   time.Time // proposal time, not apply time; never earlier than a stored timestamp
	// stamp is tx.now as a protobuf timestamp. The tasks of a command share this one message, which saves memory.
	stamp *timestamppb.Timestamp

	database

	touched  []Ref  // objects changed by the command or by the clock
	changed  bool   // the command changed something
	resultID string // the ID that the command returns
	routed   int    // the number of entries in touched that updateHosts has processed
}

func begin(s *State, index uint64, now time.Time) *tx {
	tx := &tx{index: index, database: *databaseOf(s)}
	for _, t := range tx.tables() {
		t.begin()
	}
	tx.setTime(s, now)
	tx.stamp = timestamppb.New(tx.now)
	return tx
}

func (tx *tx) commit() *State {
	for _, t := range tx.tables() {
		t.commit()
	}
	tx.loads.freeze()
	return &State{Index: tx.index, Time: tx.now, queries: new(tx.database)}
}

// restore restores one object from a snapshot item.
func (tx *tx) restore(item *raftpb.SnapshotItem) error {
	for _, t := range tx.tables() {
		if ok, err := t.take(tx, item); ok {
			return err
		}
	}
	// Fail, because dropping the item would make this replica differ from the others.
	return errors.New("an object of a kind that this version of muster does not support")
}

// shallow copies a message but shares its nested messages. That is safe because a State is immutable. As a
// result, memory holds only one copy of a task's spec, however often the task's status changes.
func shallow[M proto.Message](m M) M { return protocopy.Shallow(m) }

// shallowTask is like the function shallow, but avoids reflection. Reflection would take a quarter of the time of a
// task change.
func shallowTask(t *clusterpb.Task) *clusterpb.Task {
	c := &clusterpb.Task{
		Id: t.GetId(), Version: t.GetVersion(), CreatedAt: t.GetCreatedAt(), ServiceId: t.GetServiceId(), ServiceName: t.GetServiceName(),
		ServiceLabels: t.GetServiceLabels(), Slot: t.GetSlot(), SlotNodeId: t.GetSlotNodeId(), NodeId: t.GetNodeId(),
		Spec: t.GetSpec(), SpecVersion: t.GetSpecVersion(), Images: t.GetImages(), Files: t.GetFiles(), Restarts: t.GetRestarts(),
		Run: t.GetRun(), Ports: t.GetPorts(), Attachments: t.GetAttachments(), Generic: t.GetGeneric(),
		Desired: t.GetDesired(), DesiredIndex: t.GetDesiredIndex(), DesiredAt: t.GetDesiredAt(), DesiredReason: t.GetDesiredReason(),
		StartAfter: t.GetStartAfter(), Predecessor: t.GetPredecessor(), Hold: t.GetHold(), MoveTo: t.GetMoveTo(), PreemptedBy: t.GetPreemptedBy(),
		Attempt: t.GetAttempt(), Restarted: t.GetRestarted(), Status: t.GetStatus(), Canary: t.GetCanary(), RunningAt: t.GetRunningAt(), Blocked: t.GetBlocked(),
		CrashedAt: t.GetCrashedAt(), RecoveredAt: t.GetRecoveredAt(), CrashStreak: t.GetCrashStreak(),
		Metadata: t.GetMetadata(), AssignedAt: t.GetAssignedAt(), StopGrace: t.GetStopGrace(),
		ListenedPorts: t.GetListenedPorts(), ProgressDeadline: t.GetProgressDeadline(), ReadyChangedAt: t.GetReadyChangedAt(),
		ListenDelay: t.GetListenDelay(), PortsChangedAt: t.GetPortsChangedAt(), SkipDrain: t.GetSkipDrain(),
		PriorRejections: t.GetPriorRejections(), RemovedService: t.GetRemovedService(),
	}
	c.ProtoReflect().SetUnknown(t.ProtoReflect().GetUnknown())
	return c
}

// shallowStatus is like shallowTask, for a status.
func shallowStatus(s *clusterpb.TaskStatus) *clusterpb.TaskStatus {
	c := &clusterpb.TaskStatus{
		State: s.GetState(), At: s.GetAt(), AppliedAt: s.GetAppliedAt(), Message: s.GetMessage(), Err: s.GetErr(), Containers: s.GetContainers(),
		HostPorts: s.GetHostPorts(), Health: s.GetHealth(), Unready: s.GetUnready(), Paused: s.GetPaused(), Failure: s.GetFailure(),
		Reason: s.GetReason(), Restarted: s.GetRestarted(), IncompleteVolume: s.GetIncompleteVolume(), Events: s.GetEvents(),
		Rejections: s.GetRejections(),
	}
	c.ProtoReflect().SetUnknown(s.ProtoReflect().GetUnknown())
	return c
}
