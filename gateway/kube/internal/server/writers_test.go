package server

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	claims    = "/api/v1/namespaces/default/persistentvolumeclaims"
	dataClaim = "persistentVolumeClaim: {claimName: data}"
)

// database returns a workload that mounts one volume. fields are additional fields of its spec.
func database(kind, source, fields string) string {
	return fmt.Sprintf(`apiVersion: apps/v1
kind: %s
metadata: {name: db}
spec: {selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: {volumes: [{name: data, %s}],
  containers: [{name: db, image: postgres, volumeMounts: [{name: data, mountPath: /data}]}]}}, %s}`, kind, source, fields)
}

func claimManifest(name, mode, fields string) string {
	return fmt.Sprintf("metadata: {name: %s}\nspec: {accessModes: [%s], resources: {requests: {storage: 2Gi}}, %s}", name, mode, fields)
}

// create creates an object from YAML, and returns the warnings.
func (c apiClient) create(path, manifest string) string {
	c.t.Helper()
	return strings.Join(c.with("Content-Type", "application/yaml").expect("POST "+path, manifest, 201).Header().Values("Warning"), "\n")
}

func awaitJanitor() {
	time.Sleep(2 * janitorInterval)
	synctest.Wait()
}

func (c apiClient) expectSurge(want bool) {
	c.t.Helper()
	if order := c.daemon.services["default_db"].GetSpec().GetUpdate().GetOrder(); (order == clusterpb.UpdateConfig_ORDER_START_FIRST) != want {
		c.t.Errorf("the order is %s, want a surge: %t", order, want)
	}
}

func TestSecondWriterIsPreventedOrReported(t *testing.T) {
	const surge = "strategy: {rollingUpdate: {maxSurge: 1}}"
	for name, test := range map[string]struct {
		mode, source, fields string
		surges, warns        bool
	}{
		"default":             {"ReadWriteOnce", dataClaim, "", false, false},
		"one pod":             {"ReadWriteOncePod", dataClaim, "", false, false},
		"spelled-out default": {"ReadWriteOnce", dataClaim, "strategy: {type: RollingUpdate}", false, true},
		"recreate":            {"ReadWriteOnce", dataClaim, "strategy: {type: Recreate}", false, false},
		"surge":               {"ReadWriteOnce", dataClaim, surge, true, true},
		"host path":           {"ReadWriteOnce", "hostPath: {path: /srv}", surge, true, true},
		"shared":              {"ReadWriteMany", dataClaim, "", true, true},
		"replicas":            {"ReadWriteOnce", dataClaim, "replicas: 2", true, false},
		"read-only":           {"ReadWriteOnce", "persistentVolumeClaim: {claimName: data, readOnly: true}", "", true, false},
		"scratch":             {"ReadWriteOnce", "emptyDir: {}", surge, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c apiClient) {
				c.create(claims, claimManifest("data", test.mode, ""))
				if got := c.create(deployments, database("Deployment", test.source, test.fields)); strings.Contains(got, "strategy: Recreate") != test.warns {
					c.t.Errorf("the warnings are %q, want one: %t", got, test.warns)
				}
				c.expectSurge(test.surges)
				awaitJanitor()
				c.expectSurge(test.surges)
			})
		})
	}
}

func TestOneWriterSurvivesLaterWrites(t *testing.T) {
	run(t, func(c apiClient) {
		c.with("Content-Type", "application/apply-patch+yaml").expect("PATCH "+deployments+"/db?fieldManager=helm", database("Deployment", dataClaim, ""), 201)
		c.create(claims, claimManifest("data", "ReadWriteOnce", ""))
		c.expectSurge(false)
		c.expect("PATCH "+deployments+"/db", `{"spec":{"template":{"metadata":{"annotations":{"restartedAt":"now"}}}}}`, 200, `"maxSurge":"25%"`)
		c.expectSurge(false)
		c.expect("PATCH "+deployments+"/db/scale", `{"spec":{"replicas":3}}`, 200)
		c.expectSurge(true)

		c.t.Log("the service has one replica and surges, as after muster service scale or an upgrade")
		before := c.daemon.services["default_db"]
		spec.SetReplicas(before.GetSpec(), 1)
		c.commit(&kubepb.FollowDocumentsResponse{Services: []*clusterpb.Service{before}})
		awaitJanitor()
		c.expectSurge(false)
		if after := c.daemon.services["default_db"].GetSpec(); spec.Replicas(after) != 1 || !proto.Equal(after.GetTask(), before.GetSpec().GetTask()) {
			c.t.Errorf("the pods changed: %v", after)
		}
	})
}
