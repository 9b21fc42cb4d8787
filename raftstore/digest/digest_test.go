package digest_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/digest"
	"github.com/muster/muster/raftstore/state"
)

func TestJudge(t *testing.T) {
	// Each word is a voter, and the first voter runs the comparison. Each letter is the voter's digest at index
	// 1, 2, ...; a dash means no digest.
	for replicas, want := range map[string]string{
		"aa aa aa":  "{[] 0}",
		"a- -b -b":  "{[] 0}",
		"ax ab ab":  "{[1 2] 2}",
		"ab ax ab":  "{[1] 0}",
		"x a":       "{[1] 0}",
		"x a -":     "{[1] 0}",
		"x y z":     "{[1 2] 0}",
		"x x a a":   "{[2 3] 0}",
		"x x a a a": "{[2 3 4] 1}",
		"x a a - -": "{[1 2] 0}",
		"ay xb ab":  "{[1 2] 0}", // the second voter may be about to halt because of index 1
	} {
		sets := make(map[string]digest.Set)
		for i, word := range strings.Fields(replicas) {
			set := make(digest.Set)
			for j, letter := range []byte(word) {
				if letter != '-' {
					set[uint64(j+1)] = []byte{letter}
				}
			}
			sets[fmt.Sprint(i)] = set
		}
		own := sets["0"]
		delete(sets, "0")
		if got := fmt.Sprint(digest.Judge(own, sets, len(sets)+1)); got != want {
			t.Errorf("%s: %s, want %s", replicas, got, want)
		}
	}
}

// Replicas compute the same digests even if they are never idle and call Update at different times, and even if
// one replica keeps restoring snapshots.
func TestReplicasChooseTheSameCheckpoints(t *testing.T) {
	replay := func(phase uint64, restore bool) digest.Set {
		var r digest.Recorder
		s := state.NewState()
		update := func() {
			if err := r.Update(s); err != nil {
				t.Fatal(err)
			}
		}
		for i := uint64(1); i <= 63; i++ {
			node := &raftpb.PutNode{Id: fmt.Sprint(i), Spec: &clusterpb.NodeSpec{Labels: map[string]string{"a": "1", "b": "2", "c": "3"}}}
			next, _ := s.Apply(i, &raftpb.Command{ProposedAt: timestamppb.New(time.Unix(int64(10*i), 0)), RequestId: fmt.Sprint(i), Changes: []*raftpb.Change{state.PutNode(node)}})
			r.Applied(s, next)
			if s = next; i%3 == phase {
				update()
			}
			if restore && i%7 == 0 {
				var b bytes.Buffer
				err := state.WriteSnapshot(&b, s)
				if s, _ = state.ReadSnapshot(&b); err != nil || s == nil {
					t.Fatal("no snapshot", err)
				}
			}
		}
		update()
		update()
		return r.Digests()
	}
	a, b := replay(0, false), replay(1, true)
	if got := slices.Sorted(maps.Keys(a)); !slices.Equal(got, []uint64{24, 30, 36, 42, 48, 54, 60, 63}) || !maps.EqualFunc(a, b, bytes.Equal) {
		t.Errorf("digests %x\nand %x", a, b)
	}
}

func TestLargeStateIsHashedLessOften(t *testing.T) {
	cmd := &raftpb.Command{ProposedAt: timestamppb.New(time.Unix(0, 0))}
	for i := range 50_000 {
		cmd.Changes = append(cmd.Changes, state.CreateTask(&clusterpb.Task{Id: fmt.Sprint(i)}))
	}
	s, _ := state.NewState().Apply(1, cmd)
	var r digest.Recorder
	for minute := range int64(3) {
		next, _ := s.Apply(s.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(time.Unix(60*(minute+1), 0))})
		r.Applied(s, next)
		s = next
		for range 2 {
			if err := r.Update(s); err != nil {
				t.Fatal(err)
			}
		}
	}
	if got := slices.Sorted(maps.Keys(r.Digests())); !slices.Equal(got, []uint64{3}) {
		t.Errorf("hashed the indexes %v, want only the second minute's index", got)
	}
}
