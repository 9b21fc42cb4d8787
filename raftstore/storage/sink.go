package storage

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	file, err := s.files.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, err
	}
	meta := &raft.SnapshotMeta{Version: version, Index: index, Term: term, Configuration: members, ConfigurationIndex: membersIndex}
	content, err := s.keys.Current().SealStream(sealContext(meta), file)
	if err != nil {
		return nil, errors.Join(err, file.Cancel())
	}
	s.writing++
	return &sink{SnapshotSink: file, content: content, store: s}, nil
}

// sink is a snapshot that is being written. Raft closes or cancels it more than once.
type sink struct {
	raft.SnapshotSink
	content io.WriteCloser
	store   *Snapshots
	ended   bool
}

// Write implements raft.SnapshotSink.
func (s *sink) Write(p []byte) (int, error) { return s.content.Write(p) }

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	if s.ended {
		return nil
	}
	if err := s.content.Close(); err != nil {
		return errors.Join(err, s.Cancel())
	}
	if err := errors.Join(s.SnapshotSink.Close(), s.end()); err != nil {
		return err
	}
	return s.store.reap()
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	if s.ended {
		return nil
	}
	return errors.Join(s.SnapshotSink.Cancel(), s.end())
}

// end removes the temporary directory, which raft leaves behind when the disk is full.
func (s *sink) end() error {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	s.ended = true
	s.store.writing--
	return os.RemoveAll(filepath.Join(s.store.dir, s.ID()+draftSuffix))
}
