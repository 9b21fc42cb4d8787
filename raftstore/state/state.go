package state

import (
	"errors"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	raftpb "github.com/muster/muster/proto/raft/v1"
)

// State is the complete cluster state after one log entry. The State and the objects that it
// returns are immutable: clone an object before changing it.
type State struct {
	// Index is the index of the last applied command, or 0 before the first.
	Index uint64
	// Time is when the leader proposed that command, by the leader's clock. Time moves backward if the leader's clock
	// is behind the previous leader's clock. The timestamps from which delays are measured then move back by the same
	// amount.
	Time time.Time

	objects
}

// NewState returns the state before the first command.
func NewState() *State { return &State{objects: newObjects()} }

// Refs returns a Ref for every object.
func (s *State) Refs() []Ref {
	var refs []Ref
	for _, t := range s.tables() {
		for r := range t.refs() {
			refs = append(refs, r)
		}
	}
	return refs
}

// snapshotItems yields every object as a snapshot item.
func snapshotItems(s *State) iter.Seq[*raftpb.SnapshotItem] {
	return func(yield func(*raftpb.SnapshotItem) bool) {
		for _, t := range s.tables() {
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
	now   time.Time // proposal time, not apply time; never before a stored timestamp

	objects

	touched []Ref  // objects changed by the command or by the clock
	changed bool   // the command changed something
	answer  string // the ID that the command returns
	routed  int    // the number of entries in touched that updateHosts has processed
}

func begin(s *State, index uint64, now time.Time) *tx {
	tx := &tx{index: index, objects: s.objects}
	for _, t := range tx.tables() {
		t.begin()
	}
	setTime(tx, s, now)
	return tx
}

func (tx *tx) commit() *State {
	for _, t := range tx.tables() {
		t.commit()
	}
	return &State{Index: tx.index, Time: tx.now, objects: tx.objects}
}

// restore restores one object from a snapshot item.
func (tx *tx) restore(item *raftpb.SnapshotItem) error {
	for _, t := range tx.tables() {
		if ok, err := t.take(tx, item); ok {
			return err
		}
	}
	// Dropping the item would make this replica differ from the others.
	return errors.New("an object of a kind that this version of muster does not support")
}

// commitRestored is like commit, for a state that was restored from a snapshot.
func commitRestored(tx *tx) *State {
	for _, t := range tx.tables() {
		t.buildIndexes()
	}
	return tx.commit()
}

// shallow copies a message but shares its nested messages. That is safe because a State is immutable. As a
// result, memory holds only one copy of a task's spec, however often the task's status changes.
func shallow[M proto.Message](m M) M {
	from := m.ProtoReflect()
	to := from.New()
	from.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		to.Set(field, value)
		return true
	})
	to.SetUnknown(from.GetUnknown())
	return to.Interface().(M) //nolint:forcetypeassert // New returns the type of from
}
