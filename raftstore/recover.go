package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Recovery describes how a member becomes the only member of its cluster.
type Recovery struct {
	// Addr is the HOST:PORT at which future members reach this member.
	Addr string
	// From is the state to recover from. If nil, everything on the member's disk is used, including
	// uncommitted entries.
	From *state.State
	// Decide returns the changes to apply to the recovered state, and the log index for those changes. The index must
	// be higher than every index ever used.
	Decide func(*state.State) (index uint64, changes []*raftpb.Change, err error)
}

// Recovered is the content of a recovery snapshot; see [Config.Recovered].
type Recovered struct{ snapshot snapshot }

// Recover replaces a member's log with one snapshot of a cluster that has only this member. The store must be closed.
// After an error or a crash, the disk contains either the old state or the recovered state.
func Recover(ctx context.Context, c Config, r Recovery) (*Recovered, error) {
	d, err := openDisk(ctx, c, raftLogger(c.log()))
	if err != nil {
		return nil, err
	}
	result, err := recoverOn(ctx, d, c, r)
	if err := errors.Join(err, d.close()); err != nil {
		return nil, err
	}
	return result, nil
}

// load loads the recovery snapshot into fsm, provided that it is the newest snapshot on disk. The result is true if the
// snapshot was loaded. r may be nil.
func (r *Recovered) load(fsm *FSM, d *disk) bool {
	if r == nil {
		return false
	}
	if metas, err := d.snapshots.List(); err != nil || len(metas) == 0 || metas[0].Index != r.snapshot.state.Index {
		return false
	}
	fsm.state.Store(r.snapshot.state)
	fsm.restoreHistory(r.snapshot)
	return true
}

// Campaign starts an election immediately on a member that has had no contact with a leader. Raft would otherwise wait
// for one to two heartbeat timeouts. Campaign is intended for a sole member, which has no peers to wait for.
func Campaign(s *Store) error { return s.elect.expire() }

func recoverOn(ctx context.Context, d *disk, c Config, r Recovery) (*Recovered, error) {
	// Collect the audit records during the replay. Entries that were not known to be committed take effect here, and
	// are never applied again, so this is the only chance to audit them.
	var records [][]*auditpb.Record
	fsm, last, err := d.replay(func(ofEntry []*auditpb.Record) { records = append(records, ofEntry) })
	if err != nil {
		return nil, d.damaged(err)
	}
	if r.From != nil {
		fsm.state.Store(r.From)
	}
	if last == 0 && r.From == nil {
		return nil, fmt.Errorf("this manager has no state to recover from: %w", errdefs.ErrFailedPrecondition)
	}
	index, changes, err := r.Decide(fsm.State())
	if err != nil {
		return nil, err
	}
	if used := max(last, fsm.State().Index); index <= used {
		return nil, fmt.Errorf("cannot resume at log index %d, which is not above %d: %w", index, used, errdefs.ErrInvalidArgument)
	}
	data, err := proto.Marshal(&raftpb.Command{ProposedAt: timestamppb.New(c.clock()()), Changes: changes, Origin: event.OriginOf(ctx)})
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	if out, _ := fsm.Apply(&raft.Log{Type: raft.LogCommand, Index: index, Data: data}).(state.Outcome); out.Err != nil {
		return nil, out.Err
	}
	result := &Recovered{fsm.capture()}
	if err := d.saveRecoverySnapshot(result.snapshot, index, c.ID, r.Addr); err != nil {
		return nil, fmt.Errorf("save the recovered state: %w", err)
	}
	if c.Audit != nil {
		for _, ofEntry := range records {
			c.Audit(ofEntry)
		}
	}
	return result, d.dropRecoveredLog()
}

// saveRecoverySnapshot writes the recovery snapshot, which takes effect once it is complete.
func (d *disk) saveRecoverySnapshot(s snapshot, index uint64, id, addr string) error {
	// Snapshots are ordered by term first, so use the last term on disk to make this snapshot the newest.
	// Raft's next term is at least as high, so later snapshots still sort after this one.
	term, err := d.lastTerm()
	if err != nil {
		return err
	}
	if d.files != nil {
		// Keep only the recovery snapshot, because the log no longer continues from older snapshots.
		d.files.Snapshots.Retain(1)
	}
	_, encoder := raft.NewInmemTransport(raft.ServerAddress(addr)) // required by the snapshot store, sends nothing
	sink, err := d.snapshots.Create(raft.SnapshotVersionMax, index, term, singleMemberConfig(id, encoder), index, encoder)
	if err != nil {
		return err
	}
	return s.Persist(sink)
}

// lastTerm returns the term of the newest snapshot or entry, or 1 if there is none.
func (d *disk) lastTerm() (uint64, error) {
	term := uint64(1)
	metas, err := d.snapshots.List()
	if err != nil {
		return 0, err
	}
	if len(metas) > 0 {
		term = max(term, metas[0].Term)
	}
	last, err := d.log.LastIndex()
	if err != nil || last == 0 {
		return term, err
	}
	var entry raft.Log
	err = d.log.GetLog(last, &entry)
	return max(term, entry.Term), err
}

// dropRecoveredLog deletes the old log, which is the second step of a recovery. It also runs at startup, in case of a
// crash between the steps. Entries from before the recovery must never be sent to a new member.
func (d *disk) dropRecoveredLog() error {
	metas, err := d.snapshots.List()
	if err != nil || len(metas) == 0 || metas[0].Index != metas[0].ConfigurationIndex {
		return err
	}
	first, firstErr := d.log.FirstIndex()
	last, lastErr := d.log.LastIndex()
	if err := errors.Join(firstErr, lastErr); err != nil || last == 0 || last >= metas[0].Index {
		return err
	}
	return d.log.DeleteRange(first, last)
}

// Recorded returns the state on a member's disk, including entries not known to be committed. It is a fallback for a
// manager that cannot reach any other manager. [Store.State] is out of date on such a manager, because that state
// includes an entry only after a quorum has confirmed the entry. Do not base cluster decisions on the result of
// Recorded.
func Recorded(s *Store) (*state.State, error) {
	fsm, _, err := s.disk.replay(nil)
	if err != nil {
		return nil, err
	}
	return fsm.State(), nil
}

// RecordedIn is like [Recorded], but for a member whose store is closed. It returns an empty state if the member never
// stored any state.
func RecordedIn(ctx context.Context, c Config) (*state.State, error) {
	if _, err := os.Stat(c.Dir); c.Dir != "" && errors.Is(err, fs.ErrNotExist) {
		return state.NewState(), nil
	}
	d, err := openDisk(ctx, c, raftLogger(c.log()))
	if err != nil {
		return nil, err
	}
	fsm, _, err := d.replay(nil)
	if err := errors.Join(err, d.close()); err != nil {
		return nil, err
	}
	return fsm.State(), nil
}

// RecordedEvents returns the events of [Recorded] after a log index, oldest first. It omits events
// that the journal has dropped.
func RecordedEvents(s *Store, after uint64) (events []*eventspb.Event, err error) {
	fsm, _, err := s.disk.replay(nil)
	if err != nil {
		return nil, err
	}
	for view, at := fsm.events.View(), (&eventspb.Position{Index: after}); ; at = events[len(events)-1].GetPosition() {
		next, _, err := view.After(at)
		if err != nil || len(next) == 0 {
			return events, err
		}
		events = append(events, next...)
	}
}

// LastEntry returns the index and term of a member's last entry, in its log or in a snapshot, or
// zeros if there is none. It does not wait for the disk.
func LastEntry(s *Store) (index, term uint64) {
	stats := s.raft.Stats() // the only place where raft exposes the term
	for _, key := range []string{"last_log_term", "last_snapshot_term"} {
		n, _ := strconv.ParseUint(stats[key], 10, 64)
		term = max(term, n)
	}
	return s.raft.LastIndex(), term
}

// replay applies everything on disk and returns the index of the last entry. The audit callback is as in [Config] and
// may be nil.
func (d *disk) replay(audit func([]*auditpb.Record)) (fsm *FSM, index uint64, err error) {
	fsm = NewFSM()
	fsm.audit = audit
	from, err := restoreNewest(fsm, d.snapshots)
	if err != nil {
		return nil, 0, err
	}
	last, err := d.log.LastIndex()
	if err != nil {
		return nil, 0, fmt.Errorf("read the raft log: %w", err)
	}
	for i := from + 1; i <= last; i++ {
		entry := new(raft.Log)
		if err := d.log.GetLog(i, entry); err != nil {
			return nil, 0, fmt.Errorf("read entry %d of the raft log: %w", i, err)
		}
		fsm.Apply(entry)
	}
	return fsm, max(from, last), nil
}

// restoreNewest restores the newest snapshot, if there is one, and returns its index.
func restoreNewest(fsm *FSM, snapshots raft.SnapshotStore) (index uint64, err error) {
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return 0, err
	}
	meta, content, err := snapshots.Open(metas[0].ID)
	if err != nil {
		return 0, fmt.Errorf("open snapshot %s: %w", metas[0].ID, err)
	}
	defer content.Close()
	if err := fsm.Restore(content); err != nil {
		return 0, fmt.Errorf("read snapshot %s: %w", meta.ID, err)
	}
	return meta.Index, nil
}
