package stack

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

func TestPlanText(t *testing.T) {
	ref := func(kind clusterpb.ObjectRef_Kind, name string) *clusterpb.ObjectRef {
		return &clusterpb.ObjectRef{Kind: kind, Name: name}
	}
	replicas := &controlpb.FieldChange{Field: "replicas", From: "12", To: "1"}
	web := &controlpb.PlannedObject{
		Object: ref(stack.Service, "a_web"), Action: stack.Change, Drift: []*controlpb.FieldChange{replicas},
		Fields: []*controlpb.FieldChange{replicas, {Field: "task.env.KEY", To: "s3cret"}},
		Slots:  []*controlpb.PlannedSlot{{Slot: 1, Action: "replace"}},
	}
	for n := range uint32(11) {
		web.Slots = append(web.Slots, &controlpb.PlannedSlot{Slot: n + 2, Action: "remove"})
	}
	plan := &controlpb.StackPlan{Revision: 7, Objects: []*controlpb.PlannedObject{
		{Object: ref(stack.Network, "a_default"), Action: stack.Keep},
		{Object: ref(stack.Secret, "a_old"), Action: stack.Remove},
		{Object: ref(stack.Config, "a_new"), Action: stack.Create},
		{Object: ref(stack.Service, "a_db"), Action: stack.Keep, Drift: []*controlpb.FieldChange{replicas}},
		web,
	}}
	var got strings.Builder
	writePlan(&got, "a", plan)
	writeApplied(&got, "a", plan)
	const want = `+ config a_new
~ service a_web
    replicas: 12 -> 1  (reverts a manual change)
    task.env.KEY: (unset) -> s3cret
    slots to remove: 2, 3, 4, 5, 6, 7, 8, 9, 10, 11 and 1 more
    slots to replace: 1
- secret a_old
! service a_db keeps its manual changes: replicas
Stack a: 1 to create, 1 to change, 1 to remove.
+ config a_new
~ service a_web: replicas, task.env.KEY
- secret a_old
! service a_db keeps its manual changes: replicas
Stack a is at revision 7: 1 created, 1 changed, 1 removed.
`
	if got.String() != want {
		t.Errorf("got:\n%swant:\n%s", &got, want)
	}
}
