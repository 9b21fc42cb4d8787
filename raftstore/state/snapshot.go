package state

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// MaxCommand is how long a command may be once encoded, in bytes: followers get
// log entries whole, and a long one holds up heartbeats and memory.
const MaxCommand = 3 << 19 // 1.5 MiB

// maxItem bounds one object of a snapshot: a service holds up to eleven specs
// of the size that fits a command.
const maxItem = 16 * MaxCommand

// WriteSnapshot writes the state: a SnapshotHeader and SnapshotItems, each preceded by
// its length as a varint, and closed by an item that counts the others. The same State
// always gives the same bytes.
func WriteSnapshot(to io.Writer, s *State) error { return WriteSnapshotWithEvents(to, s, nil) }

// WriteSnapshotWithEvents writes the state and the events that led to it.
func WriteSnapshotWithEvents(to io.Writer, s *State, events *eventspb.Journal) error {
	w := snapshotWriter{to: bufio.NewWriter(to)}
	w.write(&raftpb.SnapshotHeader{Format: format.Of(s.Cluster()), Index: s.Index, Time: timestamppb.New(s.Time), Events: events})
	for item := range s.items() {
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
	items uint64
	err   error
}

func (w *snapshotWriter) write(m proto.Message) {
	if w.err != nil {
		return
	}
	// Deterministic, so that replicas can be compared by their snapshots.
	opts := protodelim.MarshalOptions{MarshalOptions: proto.MarshalOptions{Deterministic: true}}
	_, w.err = opts.MarshalTo(w.to, m)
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

// ReadSnapshotHead reads a snapshot up to its first service or task. So the state has the
// cluster with its secrets, the networks and the nodes, and lacks most of what takes time to read.
func ReadSnapshotHead(from io.Reader) (*State, error) {
	s, _, err := readSnapshot(from, func(item *raftpb.SnapshotItem) bool { return item.GetService() != nil || item.GetTask() != nil })
	return s, err
}

// readSnapshot reads to the end, or to the first item at which it is to stop.
func readSnapshot(from io.Reader, stop func(*raftpb.SnapshotItem) bool) (*State, *eventspb.Journal, error) {
	r := snapshotReader{from: bufio.NewReader(from)}
	var header raftpb.SnapshotHeader
	if err := r.read(&header); err != nil {
		return nil, nil, fmt.Errorf("read snapshot header: %w", err)
	}
	if header.GetFormat() == 0 {
		return nil, nil, errors.New("snapshot names no format")
	}
	if err := format.CheckReadable(header.GetFormat()); err != nil {
		return nil, nil, err
	}
	tx := NewState().begin(header.GetIndex(), header.GetTime().AsTime())
	for n := uint64(0); ; n++ {
		item := new(raftpb.SnapshotItem)
		if err := r.read(item); err != nil {
			return nil, nil, fmt.Errorf("read snapshot item %d: %w", n+1, err)
		}
		if end := item.GetEnd(); end != nil {
			return restored(tx), header.GetEvents(), r.finish(end.GetItems(), n)
		}
		if stop(item) {
			return restored(tx), header.GetEvents(), nil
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

// read reads one message. It makes room only for what is there: a length that
// is garbled must not cost memory.
func (r *snapshotReader) read(m proto.Message) error {
	size, err := binary.ReadUvarint(r.from)
	if err == nil && size > maxItem {
		return fmt.Errorf("an object of %d bytes is longer than any can be", size)
	}
	if err == nil {
		r.buf.Reset()
		_, err = io.CopyN(&r.buf, r.from, int64(size))
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the snapshot ends early: it was not written whole")
	}
	if err != nil {
		return err
	}
	return proto.Unmarshal(r.buf.Bytes(), m)
}

func (r *snapshotReader) finish(want, got uint64) error {
	if want != got {
		return fmt.Errorf("snapshot holds %d items and says it has %d", got, want)
	}
	if _, err := r.from.ReadByte(); !errors.Is(err, io.EOF) {
		return errors.New("snapshot goes on after its end")
	}
	return nil
}
