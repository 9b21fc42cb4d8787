package golden

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// surgingWriter is the service of a single-replica Deployment with a writable claim. A release may have stored it
// with the order start-first, which the Kubernetes API corrects in a new spec.
const surgingWriter = "team_app"

// expectStopFirst adds that new spec to the recorded output of "service inspect". It returns the recorded previous
// spec, which moves back in the history, or nil if there is nothing to correct.
func expectStopFirst(queries []goldenQuery) (older map[string]any) {
	for _, v := range queries[0].Output[0].([]any) {
		service := v.(map[string]any)
		spec := maps.Clone(service["Spec"].(map[string]any))
		update, _ := spec["UpdateConfig"].(map[string]any)
		if spec["Name"] != surgingWriter || update["Order"] != "start-first" {
			continue
		}
		update = maps.Clone(update)
		update["Order"] = "stop-first"
		spec["UpdateConfig"] = update
		older = service["PreviousSpec"].(map[string]any)
		service["PreviousSpec"] = service["Spec"]
		service["Spec"] = spec
	}
	return older
}

// awaitStopFirst waits until the older spec has moved back by exactly one entry of the history.
func awaitStopFirst(t *testing.T, c *fleet.Fleet, n *nodes.Node, older map[string]any) {
	t.Helper()
	if older == nil {
		return
	}
	api := story.ServiceAPI(t, n)
	c.Eventually(surgingWriter+" to stop first", fleet.Converge, func() error {
		svc := story.Try(api.GetService(t.Context(), &controlpb.GetServiceRequest{Service: surgingWriter})).Must(t).GetService()
		svc.History = svc.GetHistory()[:len(svc.GetHistory())-1]
		got := story.Try(json.Marshal(docker.ServiceOf(svc).PreviousSpec)).Must(t)
		if order := svc.GetSpec().GetUpdate().GetOrder(); order != clusterpb.UpdateConfig_ORDER_STOP_FIRST {
			return fmt.Errorf("the order is %s", order)
		}
		return contains(parseOutput(string(got))[0], older, nil)
	})
}
