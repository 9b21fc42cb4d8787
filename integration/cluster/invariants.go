package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Invariants checks the properties that must always hold in a cluster with [Config.Faults].
type Invariants struct {
	// Terms counts the terms that had a leader. Snapshots counts the snapshots that followers
	// installed.
	Terms, Snapshots atomic.Int64

	cluster *Cluster

	mu       sync.Mutex
	leaders  map[uint64]string // by term
	entries  map[position][]byte
	states   map[uint64]*state.State // by index
	rules    checker
	violated error // the first violation
}

type position struct{ term, index uint64 }

func newInvariants(c *Cluster) *Invariants {
	return &Invariants{
		cluster: c, rules: newChecker(),
		leaders: make(map[uint64]string), entries: make(map[position][]byte), states: make(map[uint64]*state.State),
	}
}

// sent checks raft's Election Safety and Log Matching properties on a message from a leader.
func (v *Invariants) sent(m *raft.AppendEntriesRequest) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch leader, known := v.leaders[m.Term]; {
	case !known:
		v.leaders[m.Term] = string(m.ID)
		v.Terms.Add(1)
	case leader != string(m.ID):
		v.failf("%s and %s both lead term %d", leader, m.ID, m.Term)
	}
	for _, e := range m.Entries {
		at := position{e.Term, e.Index}
		if data, known := v.entries[at]; known && !bytes.Equal(data, e.Data) {
			v.failf("two different entries have index %d and term %d", e.Index, e.Term)
		}
		if _, known := v.entries[at]; !known {
			v.checkDowns(e, m)
		}
		v.entries[at] = e.Data
	}
}

// checkDowns records the nodes that a new log entry declares down. Check alone could miss them, because a node may be
// up again before Check runs. A leader must not declare its own node down for missing heartbeats.
func (v *Invariants) checkDowns(e *raft.Log, m *raft.AppendEntriesRequest) {
	cmd := new(raftpb.Command)
	if e.Type != raft.LogCommand || proto.Unmarshal(e.Data, cmd) != nil {
		return
	}
	for _, c := range cmd.GetChanges() {
		o := c.GetObserveNode()
		if o.GetStatus().GetState() != clusterpb.NodeStatus_STATE_DOWN {
			continue
		}
		v.rules.wasDown[o.GetId()] = true
		if e.Term == m.Term && o.GetId() == string(m.ID) && strings.HasPrefix(o.GetStatus().GetMessage(), "no heartbeat") {
			v.failf("leader %s declares its own node down in entry %d", m.ID, e.Index)
		}
	}
}

func (v *Invariants) failf(format string, args ...any) {
	if v.violated == nil {
		v.violated = fmt.Errorf(format, args...)
	}
}

// Check returns the first violation so far. It checks the state of each manager: its services must
// match those of every other manager at that index, and it must satisfy the invariants in
// history.go.
func (v *Invariants) Check() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, n := range v.cluster.Nodes {
		s := v.cluster.StateOn(n)
		if s == nil {
			continue
		}
		if seen, ok := v.states[s.Index]; ok && !sameServices(seen, s) {
			v.failf("at index %d, the services on %s differ from those seen earlier on a manager", s.Index, n.Name)
		}
		v.states[s.Index] = s
		if s.Index > v.rules.before.Index {
			for _, problem := range v.rules.next(s) {
				v.failf("state %d: %s", s.Index, problem)
			}
		}
	}
	return v.violated
}

func sameServices(a, b *state.State) bool {
	return a == b || slices.EqualFunc(slices.Collect(a.Services()), slices.Collect(b.Services()), func(x, y *clusterpb.Service) bool { return proto.Equal(x, y) })
}

// CompareReplicas returns an error if two managers at the same index differ in any byte.
func (v *Invariants) CompareReplicas() (err error) {
	seen := make(map[uint64][]byte)
	for _, n := range v.cluster.Nodes {
		s := v.cluster.StateOn(n)
		if s == nil {
			continue
		}
		var b bytes.Buffer
		err = errors.Join(err, state.WriteSnapshot(&b, s))
		if other, ok := seen[s.Index]; ok && !bytes.Equal(other, b.Bytes()) {
			return fmt.Errorf("at index %d, %s differs from another manager", s.Index, n.Name)
		}
		seen[s.Index] = b.Bytes()
	}
	return err
}
