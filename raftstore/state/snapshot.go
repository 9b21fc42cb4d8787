package state

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// MaxCommand is the maximum size of an encoded command in bytes. Followers receive each log entry
// in one piece, so a large entry delays heartbeats and ties up memory.
const MaxCommand = 3 << 19 // 1.5 MiB

// MaxDocumentCommand replaces MaxCommand for a write that comes from the Kubernetes API. Such a write contains a Secret
// or ConfigMap of up to 1 MiB, and a copy of its data for each workload that uses it.
const MaxDocumentCommand = 6 << 20

// maxItem limits the size of one snapshot object. A service contains up to eleven specs, each as
// large as a command.
const maxItem = 16 * MaxCommand

// WriteSnapshot writes the state as a SnapshotHeader, the SnapshotItems, and a final item with the
// item count. Each message is preceded by its length as a varint. The output is deterministic.
func WriteSnapshot(to io.Writer, s *State) error { return WriteSnapshotWithEvents(to, s, nil) }

// WriteSnapshotWithEvents writes the state and the events that led to it.
func WriteSnapshotWithEvents(to io.Writer, s *State, events *eventspb.Journal) error {
	w := snapshotWriter{to: bufio.NewWriter(to)}
	w.write(&raftpb.SnapshotHeader{Format: format.Of(s.Cluster()), Index: s.Index, Time: timestamppb.New(s.Time), Events: events})
	for item := range snapshotItems(s) {
		w.write(item)
		w.items++
	}
	w.write(&raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_End{End: &raftpb.SnapshotEnd{Items: w.items}}})
	if w.err == nil {
		w.err = w.to.Flush()
	}
	if w.err != nil {
		return fmt.Errorf("write snapshot: %w", w.err)
	}
	return nil
}

// snapshotWriter keeps the first error.
type snapshotWriter struct {
	to    *bufio.Writer
	buf   []byte // reused, so that a snapshot does not leave its own size in garbage
	items uint64
	err   error
}

func (w *snapshotWriter) write(m proto.Message) {
	if w.err != nil {
		return
	}
	// Deterministic, so that replicas can be compared by their snapshots.
	w.buf, w.err = proto.MarshalOptions{Deterministic: true}.MarshalAppend(w.buf[:0], m)
	if w.err != nil {
		return
	}
	size := binary.AppendUvarint(w.to.AvailableBuffer(), uint64(len(w.buf)))
	_, _ = w.to.Write(size) // the next write returns the same error
	_, w.err = w.to.Write(w.buf)
}

// ReadSnapshot is the inverse of WriteSnapshot.
func ReadSnapshot(from io.Reader) (*State, error) {
	s, _, err := ReadSnapshotWithEvents(from)
	return s, err
}

// ReadSnapshotWithEvents is the inverse of WriteSnapshotWithEvents.
func ReadSnapshotWithEvents(from io.Reader) (*State, *eventspb.Journal, error) {
	return readSnapshot(from, func(*raftpb.SnapshotItem) bool { return false })
}

// ReadSnapshotHead reads a snapshot up to its first service or task. The resulting state includes the cluster,
// its secrets, the networks and the nodes. It omits most of the data that is slow to read.
func ReadSnapshotHead(from io.Reader) (*State, error) {
	s, _, err := readSnapshot(from, func(item *raftpb.SnapshotItem) bool { return item.GetService() != nil || item.GetTask() != nil })
	return s, err
}

// readSnapshot reads to the end, or to the first item for which stop returns true.
func readSnapshot(from io.Reader, stop func(*raftpb.SnapshotItem) bool) (*State, *eventspb.Journal, error) {
	r := snapshotReader{from: bufio.NewReader(from)}
	var header raftpb.SnapshotHeader
	if err := r.read(&header); err != nil {
		return nil, nil, fmt.Errorf("read snapshot header: %w", err)
	}
	if header.GetFormat() == 0 {
		return nil, nil, errors.New("snapshot specifies no format")
	}
	if err := format.CheckReadable(header.GetFormat()); err != nil {
		return nil, nil, err
	}
	tx := begin(NewState(), header.GetIndex(), header.GetTime().AsTime())
	for n := uint64(0); ; n++ {
		item := new(raftpb.SnapshotItem)
		if err := r.read(item); err != nil {
			return nil, nil, fmt.Errorf("read snapshot item %d: %w", n+1, err)
		}
		if end := item.GetEnd(); end != nil {
			return tx.commit(), header.GetEvents(), r.finish(end.GetItems(), n)
		}
		if stop(item) {
			return tx.commit(), header.GetEvents(), nil
		}
		if err := tx.restore(item); err != nil {
			return nil, nil, fmt.Errorf("snapshot item %d: %w", n+1, err)
		}
	}
}

type snapshotReader struct {
	from *bufio.Reader
	buf  bytes.Buffer
}

// read reads one message. The buffer grows only as data arrives, so that a corrupt length cannot
// cause a large allocation.
func (r *snapshotReader) read(m proto.Message) error {
	size, err := binary.ReadUvarint(r.from)
	if err == nil && size > maxItem {
		return fmt.Errorf("an object of %d bytes exceeds the size limit", size)
	}
	if err == nil {
		r.buf.Reset()
		_, err = io.CopyN(&r.buf, r.from, int64(size))
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the snapshot is truncated: it was not written completely")
	}
	if err != nil {
		return err
	}
	return proto.Unmarshal(r.buf.Bytes(), m)
}

func (r *snapshotReader) finish(want, got uint64) error {
	if want != got {
		return fmt.Errorf("snapshot contains %d items but declares %d", got, want)
	}
	if _, err := r.from.ReadByte(); !errors.Is(err, io.EOF) {
		return errors.New("snapshot has trailing data")
	}
	return nil
}
