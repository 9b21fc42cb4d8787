package legacy

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storage"
)

// The layout of a migrated log; DESIGN.md explains it.
const (
	baseIndex = 1 << 32 // above every old index
	firstTerm = 1 << 52 // above every term that is derived from an old log; see oldRaft.write
)

// oldRaft is the content of a raft directory of the old release.
type oldRaft struct {
	*replica
	members             raft.Configuration
	lastIndex, lastTerm uint64
}

// readRaft returns a function that writes the migrated form of a raft directory, or nil if the old
// release did not write the directory. If a directory of that release is damaged, it returns both a
// function and an error.
func readRaft(dir string) (write func(dir string) error, err error) {
	path := filepath.Join(dir, "raft.db")
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return nil, nil //nolint:nilnil // nothing to migrate
	}
	if info, err := os.Stat(path); err != nil || info.Size() == 0 {
		return nil, fmt.Errorf("%s is missing or empty", path)
	}
	log, err := storage.OpenLog(path, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, math.MaxInt, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	old, err := replayRaft(log, snapshots)
	if old == nil {
		return nil, err
	}
	return old.write, err
}

// replayRaft applies the log to the newest usable snapshot, as raft does. On error, the result is still
// non-nil if the readable part was written by the old release.
func replayRaft(log raft.LogStore, snapshots raft.SnapshotStore) (found *oldRaft, err error) {
	metas, listErr := snapshots.List()
	last, lastErr := log.LastIndex()
	if err := errors.Join(listErr, lastErr); err != nil {
		return nil, err
	}
	if len(metas) > 0 {
		last = max(last, metas[0].Index)
	}
	if last >= baseIndex {
		return nil, nil //nolint:nilnil // migrated already
	}
	for _, meta := range append(metas, &raft.SnapshotMeta{}) {
		old := &oldRaft{replica: newReplica(), members: meta.Configuration, lastIndex: meta.Index, lastTerm: meta.Term}
		attempt := old.restore(snapshots, meta.ID)
		if attempt == nil {
			attempt = old.replay(log, last)
		}
		if areSubnets(old.subnets) {
			found = old
		}
		if attempt == nil {
			return found, nil
		}
		err = errors.Join(err, attempt)
	}
	return found, err
}

// areSubnets reports whether the values are subnets. This identifies data of the old release, which stored the ingress
// subnets in this protobuf field. Later releases store other values there.
func areSubnets(subnets []string) bool {
	if len(subnets) == 0 {
		return false
	}
	_, err := netip.ParsePrefix(subnets[0])
	return err == nil
}

func (o *oldRaft) restore(snapshots raft.SnapshotStore, id string) error {
	if id == "" {
		return nil
	}
	_, content, err := snapshots.Open(id)
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", id, err)
	}
	defer content.Close()
	restored, err := readSnapshot(content)
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", id, err)
	}
	o.replica = restored
	return nil
}

func (o *oldRaft) replay(log raft.LogStore, last uint64) error {
	for o.lastIndex < last {
		var entry raft.Log
		err := log.GetLog(o.lastIndex+1, &entry)
		switch {
		case err != nil:
		case entry.Index != o.lastIndex+1:
			err = fmt.Errorf("it has index %d", entry.Index)
		case entry.Type == raft.LogCommand:
			if err = o.apply(entry.Index, entry.Data); err == nil && !areSubnets(o.subnets) {
				err = errors.New("it does not follow the creation of a cluster")
			}
		case entry.Type == raft.LogConfiguration:
			o.members, err = decodeMembers(entry.Data)
		}
		if err != nil {
			return fmt.Errorf("entry %d of the raft log: %w", o.lastIndex+1, err)
		}
		o.lastIndex, o.lastTerm = entry.Index, entry.Term
	}
	return nil
}

// decodeMembers turns the panic of raft.DecodeConfiguration into an error.
func decodeMembers(data []byte) (members raft.Configuration, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	return raft.DecodeConfiguration(data), nil
}

// write creates a raft directory with an empty snapshot and two uncommitted entries: the members and
// the state. The term of the entries is derived from the old log, so that the migrated logs rank in an
// election as the old logs would have.
func (o *oldRaft) write(dir string) (err error) {
	if o.lastTerm >= firstTerm/baseIndex {
		return fmt.Errorf("the raft log ends in term %d, which is out of range", o.lastTerm)
	}
	if err := o.checkNames(); err != nil {
		return err
	}
	data, err := o.snapshot(baseIndex + 2)
	if err != nil {
		return err
	}
	disk, err := storage.Open(dir, nil, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disk.Log.Close()) }()
	_, encoder := raft.NewInmemTransport("") // the snapshot store uses a transport only to encode addresses
	sink, err := disk.Snapshots.Create(raft.SnapshotVersionMax, baseIndex, 1, o.members, baseIndex, encoder)
	if err != nil {
		return err
	}
	rank := o.lastTerm*baseIndex + o.lastIndex
	return errors.Join(
		state.WriteSnapshot(sink, state.NewState()), sink.Close(),
		disk.Log.SetUint64([]byte("CurrentTerm"), firstTerm),
		disk.Log.StoreLogs([]*raft.Log{
			{Index: baseIndex + 1, Term: rank, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(o.members)},
			{Index: baseIndex + 2, Term: rank, Type: raft.LogCommand, Data: data, Extensions: []byte(raftstore.SnapshotEntry)},
		}),
	)
}
