package translate_test

import (
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestJobRules(t *testing.T) {
	s := service(t, newCluster(t).apply(kinds.Jobs, `completionMode: Indexed, completions: 5, backoffLimitPerIndex: 1, maxFailedIndexes: 0, `+
		`successPolicy: {rules: [{succeededIndexes: "0,2-3"}, {succeededCount: 4}]}, `+
		`podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}, `+
		`{action: FailIndex, onExitCodes: {containerName: setup, operator: NotIn, values: [3]}}]}, `+
		podFields("activeDeadlineSeconds: 9, initContainers: [{name: setup, image: busybox}]")))
	kubetest.EqualProto(t, "deadline", s.GetTask().GetActiveDeadline(), "seconds: 9")
	kubetest.EqualProto(t, "rules", s.GetJob().GetRules(), `max_failures: 2147483647 max_failed_slots: 0
		success {count: 3 slots {first: 1 last: 1} slots {first: 3 last: 4}} success {count: 4}
		on_failure {action: ACTION_IGNORE disruption: true} on_failure {action: ACTION_FAIL_SLOT container: 1 other_codes: true exit_codes: 3}`)
}
