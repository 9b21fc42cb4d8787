package state_test

import (
	"testing"

	eventspb "github.com/muster/muster/proto/events/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestNoteChangesNoObject(t *testing.T) {
	note := state.Note(&eventspb.Note{Type: "task", Id: "t", Action: "exec_start: sh"})
	log := commands([][]*raftpb.Change{{note}, {note}})
	s := restoreGolden(t, "note", log)
	if done, ok := s.Applied(log[1].GetRequestId()); !ok || done.GetError() != "" || len(s.Refs()) > 0 {
		t.Errorf("the request's result is %v, and the state contains %v; want success and no objects", done, s.Refs())
	}
}
