package state

import (
	"fmt"
	"iter"
	"time"

	raftpb "github.com/muster/muster/proto/raft/v1"
)

// Kind names a kind of object. Each constant is declared in the file for its kind.
type Kind string

// Ref identifies an object that changed. It carries no value. Look the object up in a State. By then, the object may
// have changed again or been deleted.
type Ref struct {
	Kind Kind
	// ID is empty for the cluster and its secrets, which are singletons.
	ID string
	// Owner is the ID of a task's service. Node is the ID of the task's node, or empty if the task is unassigned. Both
	// are empty for other kinds.
	Owner, Node string
}

// kind describes one kind of object. It drives the generic operations: begin and commit a command,
// snapshot, restore and notify watchers.
type kind[T comparable] struct {
	// name identifies the kind in Refs and errors.
	name Kind
	// key returns an object's unique, immutable key, which must not contain a zero byte. The function
	// is nil for a singleton kind.
	key func(T) string
	// indexes has one function per secondary index. Each returns an object's index values, or none to
	// omit the object. Several objects may have the same value.
	indexes []func(T) []string
	// keysOnly lists the indexes that store keys instead of objects. These indexes are slower to iterate over. In
	// return, an update does not write to them unless it changes the object's index values.
	keysOnly []int
	// item wraps an object in a snapshot item. The "object" function is the inverse, and returns nil for items of other
	// kinds.
	item   func(T) *raftpb.SnapshotItem
	object func(*raftpb.SnapshotItem) T
	// restore, when set, completes an object that was read from a snapshot. At that point, the kinds that come earlier
	// in the snapshot have already been restored.
	restore func(*tx, T)

	// shiftTimes, when set, returns the object with some timestamps shifted into the past. Only the timestamps from
	// which delays are measured are shifted.
	shiftTimes func(v T, by time.Duration) T

	// belongs, when set, returns the IDs of an object's service and node.
	belongs func(T) (owner, node string)
	// unwatched disables change notifications.
	unwatched bool
	// returnsID marks the kinds whose IDs a command can return. Among the objects of these kinds, the first object that
	// a command creates or changes supplies the returned ID.
	returnsID bool
}

// keyOf returns the object's key, or "" for a singleton.
func (k *kind[T]) keyOf(v T) string {
	if k.key == nil {
		return ""
	}
	return k.key(v)
}

func (k *kind[T]) ref(v T) Ref {
	r := Ref{Kind: k.name, ID: k.keyOf(v)}
	if k.belongs != nil {
		r.Owner, r.Node = k.belongs(v)
	}
	return r
}

// anyTable is a table of any kind of object.
type anyTable interface {
	begin()
	commit()
	// items yields the objects as snapshot items, ordered by key.
	items() iter.Seq[*raftpb.SnapshotItem]
	// take restores an object from a snapshot item. ok is false if the item has another kind.
	take(*tx, *raftpb.SnapshotItem) (ok bool, err error)
	shiftTimes(tx *tx, by time.Duration)
	// refs yields the Ref of each object, for watchers.
	refs() iter.Seq[Ref]
}

func (t *table[T]) items() iter.Seq[*raftpb.SnapshotItem] {
	return func(yield func(*raftpb.SnapshotItem) bool) {
		for v := range t.all() {
			if !yield(t.kind.item(v)) {
				return
			}
		}
	}
}

func (t *table[T]) take(tx *tx, item *raftpb.SnapshotItem) (ok bool, err error) {
	var none T
	v := t.kind.object(item)
	if v == none {
		return false, nil
	}
	kindName, key := string(t.kind.name), t.kind.keyOf(v)
	if t.kind.key != nil {
		if key == "" {
			return true, fmt.Errorf("a %s without id", kindName)
		}
		kindName += " " + key
	}
	if _, exists := t.get(key); exists {
		return true, fmt.Errorf("%s appears twice", kindName)
	}
	if t.kind.restore != nil {
		t.kind.restore(tx, v)
	}
	t.put(v)
	return true, nil
}

func (t *table[T]) refs() iter.Seq[Ref] {
	return func(yield func(Ref) bool) {
		if t.kind.unwatched {
			return
		}
		for v := range t.all() {
			if !yield(t.kind.ref(v)) {
				return
			}
		}
	}
}

// set creates or replaces an object in the command's table.
func set[T comparable](tx *tx, t *table[T], v T) {
	t.put(v)
	touch(tx, t.kind, v)
}

// remove deletes an object from the command's table.
func remove[T comparable](tx *tx, t *table[T], v T) {
	t.delete(t.kind.keyOf(v))
	touch(tx, t.kind, v)
}

// touch records that the command changed the object.
func touch[T comparable](tx *tx, k *kind[T], v T) {
	if k.unwatched {
		return
	}
	notify(tx, k, v)
	tx.changed = true
	if k.returnsID && tx.resultID == "" {
		tx.resultID = k.keyOf(v)
	}
}

// notify queues a watcher notification for the object.
func notify[T comparable](tx *tx, k *kind[T], v T) {
	if !k.unwatched {
		tx.touched = append(tx.touched, k.ref(v))
	}
}
