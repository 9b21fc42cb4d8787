package raftstore_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

func TestNewFieldsRequireNewerFormat(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, m := b.T, b.members[0]
		propose(t, m, state.CreateCluster(&raftpb.CreateCluster{Id: "c"}),
			state.PutNode(&raftpb.PutNode{Id: "m1", Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}))
		before := m.State()
		newer := state.PutClusterSpec(before.Cluster().GetVersion(), &clusterpb.ClusterSpec{AutoPromote: true})
		for _, c := range []*raftpb.Change{newer, state.RaiseFormat(format.Newest+1, []string{"m1"})} {
			if err := m.Propose(t.Context(), c); !errdefs.IsFailedPrecondition(err) || m.State().Index != before.Index {
				t.Fatalf("%v: %v; want it kept out of the log", c, err)
			}
		}
		if err := m.Propose(t.Context(), state.RaiseFormat(format.Second, nil)); !errdefs.IsConflict(err) {
			t.Fatalf("raising the format without m1: %v", err)
		}
		propose(t, m, state.RaiseFormat(format.Second, []string{"m1"}))
		propose(t, m, state.RaiseFormat(format.First, []string{"m1"})) // skipped
		restart(t, m)
		propose(t, m, newer)
	})
}

func TestNewerFormatIsRejectedAtStartup(t *testing.T) {
	for name, write := range map[string]func(*raftstore.Memory) error{
		"in the log": func(m *raftstore.Memory) error {
			data, err := proto.Marshal(&raftpb.Command{Changes: []*raftpb.Change{state.RaiseFormat(99, nil)}})
			return errors.Join(err, m.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Data: data}))
		},
		"in a snapshot": func(m *raftstore.Memory) error {
			sink, err := m.Snapshots.Create(1, 1, 1, raft.Configuration{}, 1, nil)
			if err != nil {
				return err
			}
			_, err = protodelim.MarshalTo(sink, &raftpb.SnapshotHeader{Format: 99})
			return errors.Join(err, sink.Close())
		},
	} {
		memory := raftstore.NewMemory()
		if err := write(memory); err != nil {
			t.Fatal(err)
		}
		_, link := raft.NewInmemTransport("m1")
		_, err := raftstore.Open(t.Context(), raftstore.Config{ID: "m1", Memory: memory, Transport: link})
		if !errdefs.IsFailedPrecondition(err) || !strings.HasPrefix(err.Error(), "the cluster has state format 99, but this program reads only") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
