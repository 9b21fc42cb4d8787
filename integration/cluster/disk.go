package cluster

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
)

// Keys that raft stores in addition to its log.
const (
	currentTerm       = "CurrentTerm"
	lastVoteTerm      = "LastVoteTerm"
	lastVoteCandidate = "LastVoteCand"
)

// cloneDisk returns a copy of a disk's current contents, for a killed manager to restart from. The killed instance
// keeps using the original while its goroutines exit. That instance must be disconnected before the copy is made, so
// that the copy contains everything that the instance has sent to other nodes.
func cloneDisk(m *raftstore.Memory) (*raftstore.Memory, error) {
	next := raftstore.NewMemory()
	// Sharing the snapshot store is safe, because a snapshot that finishes later contains only committed entries.
	next.Snapshots = m.Snapshots
	for _, key := range []string{currentTerm, lastVoteTerm} {
		v, err := m.Log.GetUint64([]byte(key))
		if err != nil {
			return nil, err
		}
		if err := next.Log.SetUint64([]byte(key), v); err != nil {
			return nil, err
		}
	}
	if v, err := m.Log.Get([]byte(lastVoteCandidate)); err == nil {
		if err := next.Log.Set([]byte(lastVoteCandidate), v); err != nil {
			return nil, err
		}
	}
	return next, eachEntry(m, func(l *raft.Log) error { return next.Log.StoreLog(l) })
}

// eachEntry calls f with every entry of the log in order.
func eachEntry(m *raftstore.Memory, f func(*raft.Log) error) error {
	first, err := m.Log.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := m.Log.LastIndex()
	if err != nil {
		return err
	}
	for i := first; i <= last; i++ {
		l := new(raft.Log)
		if m.Log.GetLog(i, l) != nil {
			continue // a snapshot from the leader leaves a gap
		}
		if err := f(l); err != nil {
			return err
		}
	}
	return nil
}

// FoundedWithFormat rewrites the log of the only manager, whose daemon must be down, as if the
// cluster had been bootstrapped with that state format.
func FoundedWithFormat(n *Node, format uint32) {
	n.cluster.must(eachEntry(n.disk, func(l *raft.Log) (err error) {
		cmd := new(raftpb.Command)
		if l.Type != raft.LogCommand || proto.Unmarshal(l.Data, cmd) != nil {
			return nil
		}
		for _, c := range cmd.GetChanges() {
			if founding := c.GetCreateCluster(); founding != nil {
				founding.Format = format
			}
		}
		if l.Data, err = proto.Marshal(cmd); err != nil {
			return err
		}
		return n.disk.Log.StoreLog(l)
	}))
}

// HasDataKey reports whether the node encrypts its data at rest.
func HasDataKey(n *Node) bool {
	_, err := os.Stat(filepath.Join(n.dir, "identity", "data.key"))
	return err == nil
}

// AuditDir is where a node keeps its audit log.
func AuditDir(n *Node) string { return filepath.Join(n.dir, "audit") }
