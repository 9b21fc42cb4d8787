package guard

import (
	"strings"
	"testing"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// serviceWith returns a service whose specs have the given images, oldest first. A suffix "!" marks a rollout that did not
// complete, and "<" one that was rolled back. The letter before a colon is the template hash of a Deployment.
func serviceWith(images string) *clusterpb.Service {
	svc := &clusterpb.Service{Update: &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING}}
	for image := range strings.FieldsSeq(images) {
		r := &clusterpb.SpecRecord{SpecVersion: uint64(len(svc.History) + 1), Spec: &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{}}}
		image, interrupted := strings.CutSuffix(image, "!")
		if interrupted {
			r.Outcome = clusterpb.SpecRecord_OUTCOME_INTERRUPTED
		}
		image, rolledBack := strings.CutSuffix(image, "<")
		if rolledBack {
			r.Outcome = clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
		}
		if hash, rest, ok := strings.Cut(image, ":"); ok {
			r.Spec.Labels = map[string]string{kubename.OwnerLabel: "deployments/web"}
			r.Spec.Task.Labels, image = map[string]string{"pod-template-hash": "hash-" + hash}, rest
		}
		r.Spec.Task.Containers = []*clusterpb.ContainerSpec{{Image: image}}
		svc.History = append(svc.History, r)
	}
	last := svc.History[len(svc.History)-1]
	svc.Spec, svc.SpecVersion, svc.History = last.GetSpec(), last.GetSpecVersion(), svc.History[:len(svc.History)-1]
	return svc
}

func TestChangeOf(t *testing.T) {
	for images, want := range map[string]Change{
		"v1 v2":                     NewVersion,
		"v1 v2! v2":                 NewVersion,
		"v1 v2! v1 v2":              NewVersion,
		"v1 v1":                     Restart,
		"v1 v1! v1":                 Restart,
		"v1 v2 v1":                  Return,
		"v1 v2! v1":                 Return,
		"v1 v2< v1 v2":              NewVersion,
		"v1 v2 v2< v1 v2":           NewVersion,
		"v1 v2 v1 v2< v1 v2":        NewVersion,
		"v1 v2 v2< v2 v1 v2":        Return,
		"v1 v2 v1 v2! v1 v2":        Return,
		"v1 v2< v1 v1":              Restart,
		"v1 v2< v1! v1":             Return,
		"a:v1 b:v2 c:v2< a:v1 b:v2": NewVersion,
		"a:v1 b:v1":                 Restart,
		"a:v1 b:v2 a:v3":            Return,
		"a:v1 b:v2 a:v1 a:v3":       NewVersion,
		"a:v1 a:v2 a:v3":            NewVersion,
	} {
		if got := ChangeOf(serviceWith(images)); got != want {
			t.Errorf("%s: the change is %d, want %d", images, got, want)
		}
	}
}
