package judge

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRemedyNamesARequiredAffinity(t *testing.T) {
	s := newScene(t)
	for want, placement := range map[bool]*clusterpb.Placement{
		true:  {Affinities: []string{"service==db,required"}},
		false: {Constraints: []string{"node.hostname==none"}},
	} {
		task := &clusterpb.Task{Id: "t", ServiceId: "web", Slot: 1, Spec: &clusterpb.TaskSpec{Containers: s.Service("web").GetSpec().GetTask().GetContainers(), Placement: placement}}
		got := strings.Join(remedies(diagnoseUnplaced(s.State, task, "web.1", s.Now).finding, "web", ""), " ")
		if strings.Contains(got, "--affinity-rm") != want {
			t.Errorf("with %v, the remedy is %q", placement, got)
		}
	}
}
