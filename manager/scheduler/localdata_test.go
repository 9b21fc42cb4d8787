package scheduler

import (
	"strings"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

func TestDataWarningsPredictALimitedNumberOfSlots(t *testing.T) {
	w := controltest.New(t)
	addNodes(t, w, "a b")
	svc := &clusterpb.Service{Id: "web", Spec: &clusterpb.ServiceSpec{Name: "web", Task: mounting("data")}}
	spec.SetReplicas(svc.GetSpec(), 100*maxPredictedSlots)
	if got := len(futureSlots(w.State, svc)); got != maxPredictedSlots {
		t.Errorf("got %d slots, want %d", got, maxPredictedSlots)
	}
	const want = "nodes a, b each have their own data in volume data"
	if got := strings.Join(DataWarnings(w.State, svc), "\n"); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
