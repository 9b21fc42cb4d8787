package worker

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestKeptTasksArePartOfTheFullSet(t *testing.T) {
	before, _, err := new(desiredState).apply(&dispatchpb.Assignments{Index: 5, Full: true, Tasks: assigned("a", "b")})
	if err != nil {
		t.Fatal(err)
	}
	a := &dispatchpb.Assignments{Index: 7, Full: true, Tasks: assigned("c"), KeptTasks: []string{"a"}}
	if err := before.addKeptTasks(a); err != nil {
		t.Fatal(err)
	}
	next, gone, err := before.apply(a)
	if err != nil || len(next.tasks) != 2 || next.tasks["a"] != before.tasks["a"] || !slices.Equal(gone, []string{"b"}) {
		t.Fatalf("got %v without %v: %v", next, gone, err)
	}
	if err := next.addKeptTasks(&dispatchpb.Assignments{Full: true, KeptTasks: []string{"b"}}); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("keeping an unknown task: %v", err)
	}
}
