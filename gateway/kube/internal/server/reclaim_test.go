package server

import (
	"strings"
	"testing"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/task/spreading"
	"github.com/muster/muster/internal/volume/hostdata"
	"github.com/muster/muster/proto/format"
)

const retainingClass = "metadata: {name: keep}\nprovisioner: rancher.io/local-path\nreclaimPolicy: Retain"

func (c apiClient) expectReclaimPolicy(volume, want string) {
	c.t.Helper()
	awaitJanitor()
	if v := c.daemon.volumes[volume]; v == nil || v.GetSpec().GetLabels()[kubename.ReclaimLabel] != want {
		c.t.Errorf("volume %s is %v, want the policy %q", volume, v, want)
	}
}

func TestClassRetainsVolumes(t *testing.T) {
	run(t, func(c apiClient) {
		c.daemon.format = format.Fifth
		if got := c.create(claims, claimManifest("early", "ReadWriteOnce", "storageClassName: keep")); !strings.Contains(got, "deleted with the claim") {
			c.t.Errorf("the warnings are %q", got)
		}
		c.create(claims, claimManifest("plain", "ReadWriteOnce", ""))
		c.create(classes, retainingClass)
		if got := c.create(statefulSets, statefulSet("storageClassName: keep")); strings.Contains(got, "ignored") {
			c.t.Errorf("the warnings are %q", got)
		}
		c.expectClaim("data-db-1", "Bound")
		c.expectReclaimPolicy("default_data-db-1", "Retain")
		c.expectReclaimPolicy("default_early", "Retain")
		c.expectReclaimPolicy("default_plain", "")
		c.expect("PATCH "+claims+"/early", `{"metadata":{"annotations":{"muster.kubernetes.io/reclaim-policy":""}}}`, 200)
		c.expectReclaimPolicy("default_early", "Retain")

		c.expect("DELETE "+classes+"/keep", "", 200)
		c.expect("PATCH "+claims+"/early", `{"metadata":{"labels":{"a":"b"}}}`, 200)
		c.expectReclaimPolicy("default_early", "Retain")
		c.expect("PATCH "+claims+"/early", `{"metadata":{"annotations":{"muster.kubernetes.io/reclaim-policy":"Delete"}}}`, 200)
		c.expectReclaimPolicy("default_early", "Delete")
		c.expect("PATCH "+claims+"/early", `{"metadata":{"annotations":{"muster.kubernetes.io/reclaim-policy":"retain"}}}`, 422, "Retain")

		c.create(classes, strings.Replace(retainingClass, "keep", `keep, annotations: {storageclass.kubernetes.io/is-default-class: "true"}`, 1))
		c.expectReclaimPolicy("default_plain", "Retain")
		c.expectReclaimPolicy("default_early", "Delete")
	})
}

func TestRetainNeedsAnUpgradedLeader(t *testing.T) {
	run(t, func(c apiClient) {
		c.daemon.format = format.Fourth
		c.createMap("a", "")
		c.with("Content-Type", "application/yaml").expect("POST "+classes, retainingClass, 422, "format 5")
	})
}

func TestWorkloadAllowsSplitData(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(statefulSets, statefulSet(""))
		c.expect("PATCH "+statefulSets+"/db", `{"metadata":{"annotations":{"muster.kubernetes.io/allow-split":"true"}}}`, 200)
		if got := c.daemon.services["default_db_sts"].GetSpec().GetLabels(); got[hostdata.AllowSplitLabel] != "true" {
			c.t.Errorf("the labels are %v", got)
		}
	})
}

func TestWorkloadRequestsRebalancing(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(statefulSets, statefulSet(""))
		c.expect("PATCH "+statefulSets+"/db", `{"metadata":{"annotations":{"muster.kubernetes.io/rebalance":"auto"}}}`, 200)
		if got := c.daemon.services["default_db_sts"].GetSpec(); spreading.Of(got) != spreading.Auto {
			c.t.Errorf("the labels are %v", got.GetLabels())
		}
	})
}
