package translate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

const denyBoth = "spec: {policyTypes: [Ingress, Egress]}"

func TestRejectedPolicyNamesTheOpenPods(t *testing.T) {
	c := newCluster(t)
	c.apply(kinds.Deployments, "")
	c.put(kubetest.Manifest(t, kinds.Pods, "metadata: {name: db, labels: {app: db}}"))
	c.put(kubetest.Manifest(t, kinds.Pods, "metadata: {name: safe, labels: {app: safe}}"))
	c.apply(kinds.NetworkPolicies, "podSelector: {matchLabels: {app: safe}}")
	const open = " are open to every client unless a stored policy selects them"
	for patch, want := range map[string]string{
		"": "all pods of namespace shop" + open + " (open now: deployments/web, pods/db)]",
		"spec: {podSelector: {matchLabels: {app: db}}}":    "with app=db" + open + " (open now: pods/db)]",
		"spec: {podSelector: {matchLabels: {app: later}}}": "with app=later" + open + "]",
		"spec: {policyTypes: [Egress]}":                    "to apply only the incoming rules]",

		"spec: {policyTypes: [Ingress], podSelector: {matchLabels: {apps.kubernetes.io/pod-index: '0'}}}": "pod-index=0" + open + "]",
	} {
		if got := fmt.Sprint(c.try(kubetest.Manifest(t, kinds.NetworkPolicies, denyBoth, patch))); !strings.HasSuffix(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", patch, got, want)
		}
	}
}

func TestWaiverAppliesTheIncomingRules(t *testing.T) {
	for waiver, accepted := range map[string]bool{"spec.egress": true, "a, spec.policyTypes": true, "spec.ingress": false} {
		c := newCluster(t)
		c.apply(kinds.Deployments, "")
		errs := c.try(kubetest.Manifest(t, kinds.NetworkPolicies, denyBoth, "metadata: {annotations: {muster.kubernetes.io/ignore: '"+waiver+"'}}"))
		kubetest.Equal(t, waiver+" is accepted", len(errs) == 0, accepted)
		kubetest.Equal(t, waiver+" isolates", service(t, c.last.Request).GetIsolated(), accepted)
		kubetest.Equal(t, waiver+" warns", strings.Contains(fmt.Sprint(c.last.Warnings), "only the incoming rules apply"), accepted)
	}
}
