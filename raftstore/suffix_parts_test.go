package raftstore

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
)

// fullStore is a log that rejects writes while full is set.
type fullStore struct {
	*raft.InmemStore
	full bool
}

func (s *fullStore) StoreLogs(entries []*raft.Log) error {
	if s.full {
		return errors.New("no space left on device")
	}
	return s.InmemStore.StoreLogs(entries)
}

// logs returns entries first through last of a term.
func logs(term, first, last uint64) (all []*raft.Log) {
	for i := first; i <= last; i++ {
		all = append(all, &raft.Log{Index: i, Term: term})
	}
	return all
}

// describeLog lists the entries of a log as TERM:INDEX.
func describeLog(t *testing.T, l raft.LogStore) (all string) {
	t.Helper()
	first, err := l.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	last, err := l.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for i := first; i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil || e.Index != i {
			t.Fatalf("entry %d: %d, %v", i, e.Index, err)
		}
		all += fmt.Sprintf(" %d:%d", e.Term, e.Index)
	}
	return all
}

// TestSuffix checks that entries marked for replacement stay until they are replaced, whatever operation
// follows. The log on disk never has a gap, and an older entry never follows a newer one.
func TestSuffix(t *testing.T) {
	tests := []struct {
		name         string
		next         func(l *suffixLog) error
		log, written string
	}{
		{"nothing", func(*suffixLog) error { return nil }, " 1:1 1:2 1:3 1:4 1:5", " 1:1 1:2 1:3"},
		{"replaced", func(l *suffixLog) error { return l.StoreLogs(logs(2, 4, 4)) }, " 1:1 1:2 1:3 2:4", " 1:1 1:2 1:3 2:4"},
		{"replaced in part", func(l *suffixLog) error { return l.StoreLogs(logs(2, 5, 6)) }, " 1:1 1:2 1:3 1:4 2:5 2:6", " 1:1 1:2 1:3 1:4 2:5 2:6"},
		{"appended in a later term", func(l *suffixLog) error { return l.StoreLog(logs(3, 6, 6)[0]) }, " 1:1 1:2 1:3 1:4 1:5 3:6", " 1:1 1:2 1:3 1:4 1:5 3:6"},
		{"truncated again", func(l *suffixLog) error { return l.DeleteRange(5, 5) }, " 1:1 1:2 1:3 1:4 1:5", " 1:1 1:2 1:3"},
		{
			"truncated further",
			func(l *suffixLog) error { return errors.Join(l.DeleteRange(3, 5), l.StoreLogs(logs(2, 3, 3))) },
			" 1:1 1:2 2:3", " 1:1 1:2 2:3",
		},
		{"compacted", func(l *suffixLog) error { return l.DeleteRange(1, 2) }, " 1:3 1:4 1:5", " 1:3"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			disk := &fullStore{InmemStore: raft.NewInmemStore()}
			l := &suffixLog{LogStore: disk}
			if err := errors.Join(l.StoreLogs(logs(1, 1, 5)), l.DeleteRange(4, 5)); err != nil {
				t.Fatal(err)
			}
			disk.full = true
			if err := l.StoreLogs(logs(2, 4, 4)); err == nil {
				t.Fatal("StoreLogs succeeded on a full disk")
			}
			disk.full = false
			if err := tt.next(l); err != nil {
				t.Fatal(err)
			}
			if got := describeLog(t, l); got != tt.log {
				t.Errorf("the log is%s, want%s", got, tt.log)
			}
			if got := describeLog(t, disk); got != tt.written {
				t.Errorf("the log on disk is%s, want%s", got, tt.written)
			}
		})
	}
}
