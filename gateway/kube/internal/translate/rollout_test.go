package translate_test

import (
	"encoding/json"
	"fmt"
	"path"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/spec"
)

func TestPodsThatCannotShareANodeStopFirst(t *testing.T) {
	const term = "topologyKey: zone, labelSelector: {}"
	const required, preferred = ".requiredDuringSchedulingIgnoredDuringExecution[0]", ".preferredDuringSchedulingIgnoredDuringExecution[0]"
	for _, tt := range []struct {
		pod  string
		want bool
	}{
		{"hostNetwork: true", true},
		{nginx("resources: {limits: {a.test/gpu: 1}}"), true},
		{kubetest.Nest("affinity.podAntiAffinity"+required, term), true},
		{kubetest.Nest("affinity.podAntiAffinity"+preferred, "weight: 1, podAffinityTerm: {"+term+"}"), false},
		{kubetest.Nest("affinity.podAffinity"+required, term), false},
	} {
		s := service(t, newCluster(t).apply(kinds.Deployments, "replicas: 4, "+podFields(tt.pod)))
		kubetest.Equal(t, tt.pod, s.GetUpdate().GetOrder() == clusterpb.UpdateConfig_ORDER_STOP_FIRST, tt.want)
	}
}

func TestWorkloadSettings(t *testing.T) {
	for _, tt := range []struct{ resource, fields, want string }{
		{kinds.Deployments, podFields(nginx("readinessProbe: {grpc: {port: 1}}")), "update: {monitor: 0s}"},
		{kinds.Deployments, "minReadySeconds: 1", "update: {monitor: 2s}"},
		{kinds.Deployments, "minReadySeconds: 9, progressDeadlineSeconds: 2147483647", "update: {monitor: 9s, progressDeadline: 31536000s}"},
		{kinds.StatefulSets, "", "slotOrder: SLOT_ORDER_SEQUENTIAL"},
		{kinds.StatefulSets, "podManagementPolicy: Parallel", "slotOrder: SLOT_ORDER_PARALLEL"},
		{kinds.DaemonSets, "", "global: {}"},
		{kinds.Pods, "restartPolicy: Never", "replicated: {replicas: 1}, task: {restart: {condition: CONDITION_NONE}}"},
		{kinds.Pods, "restartPolicy: OnFailure", "task: {restart: {condition: CONDITION_ON_FAILURE}}"},
		{kinds.Jobs, "parallelism: 3", "replicatedJob: {completions: 3, maxConcurrent: 3}, task: {hostname: 'web-{{.Task.ShortID}}'}"},
		{kinds.Jobs, "completionMode: Indexed, backoffLimitPerIndex: 2", "task: {hostname: 'web-{{.Task.Ordinal}}', restart: {maxAttempts: 2}}"},
		{kinds.CronJobs, "concurrencyPolicy: Replace", "job: {overlap: OVERLAP_REPLACE}, task: {hostname: 'web-{{.Task.Run}}-{{.Task.ShortID}}'}"},
		{kinds.CronJobs, "jobTemplate: {spec: {ttlSecondsAfterFinished: 9}}", "job: {ttl: 9s}"},
		{kinds.CronJobs, "jobTemplate: {spec: {completionMode: Indexed, completions: 2}}", "task: {hostname: 'web-{{.Task.Run}}-{{.Task.Ordinal}}'}"},
	} {
		data, err := protojson.Marshal(service(t, newCluster(t).apply(tt.resource, tt.fields)))
		kubetest.Must(t, err)
		kubetest.Match(t, tt.resource+" "+tt.fields, json.RawMessage(data), tt.want)
	}
}

func TestPausedWorkloads(t *testing.T) {
	for _, tt := range []struct {
		resource, fields string
		want             int
	}{
		{kinds.Deployments, "", 0},
		{kinds.Jobs, "", 0},
		{kinds.Jobs, "parallelism: 0", 1},
		{kinds.CronJobs, "suspend: true", 0}, // the active run continues
		{kinds.CronJobs, "jobTemplate: {spec: {suspend: true}}", 1},
		{kinds.CronJobs, "jobTemplate: {spec: {parallelism: 0}}", 1},
	} {
		c := newCluster(t)
		kubetest.Equal(t, tt.resource+" "+tt.fields, len(c.apply(tt.resource, tt.fields).GetPaused()), tt.want)
		kubetest.Equal(t, "after the write of a dependency", len(c.apply(kinds.NetworkPolicies, "").GetPaused()), tt.want)
	}
}

func TestControllerRevisions(t *testing.T) {
	for _, resource := range []string{kinds.StatefulSets, kinds.DaemonSets} {
		c := newCluster(t)
		for _, step := range []struct {
			hostname       string
			revision, kept int
		}{{"a", 1, 1}, {"b", 2, 2}, {"a", 3, 2}, {"a", 3, 1}} {
			r := c.put(kubetest.Manifest(t, resource, "spec: {revisionHistoryLimit: 0, "+podFields("hostname: "+step.hostname)+"}",
				"metadata: {annotations: {cause: a, deployment.kubernetes.io/a: b, kubectl.kubernetes.io/last-applied-configuration: c}}"))
			current := c.stored(kinds.ControllerRevisions, path.Base(r.GetRevisions()[service(t, r).GetName()]))
			kubetest.Match(t, resource, current, fmt.Sprint("revision: ", step.revision))
			kubetest.Equal(t, "annotations", fmt.Sprint(current.GetAnnotations()), "map[cause:a]")
			kubetest.Equal(t, "revisions", len(c.names(kinds.ControllerRevisions)), step.kept)
		}
		c.delete(resource, "web")
		kubetest.Equal(t, "remaining objects", len(c.Objects("shop")), 0)
	}
}

func TestDependents(t *testing.T) {
	c := newCluster(t)
	fields := podFields("hostNetwork: true, " + nginx("envFrom: [{configMapRef: {name: web}}]"))
	c.apply(kinds.Deployments, fields)
	c.apply(kinds.DaemonSets, "")
	r := c.apply(kinds.NetworkPolicies, "")
	kubetest.Match(t, "a policy skips the host's network", r.GetObjects(), "services: [{spec: {isolated: true}}, {spec: {isolated: null}}]")
	kubetest.Equal(t, "revisions", len(r.GetRevisions()), 2)
	kubetest.Equal(t, "removed while in use", removed(r), "")
	kubetest.Equal(t, "removed when unused", removed(c.apply(kinds.Deployments, "")), "config shop_web.env")

	c.put(object("v1", "Namespace", "shop", ""))
	labeled := object("v1", "Namespace", "shop, labels: {team: a}", "")
	kubetest.Equal(t, "label of the namespace", c.put(labeled).GetObjects().GetServices()[0].GetSpec().GetTaskLabels()["namespace:team"], "a")
	kubetest.Match(t, "unchanged labels", c.put(labeled), "objects: null")
}

func TestOnlyTheDeploymentWithASecondWriterIsDue(t *testing.T) {
	c := newCluster(t)
	c.apply(kinds.Deployments, "replicas: 2, "+podFields("volumes: [{name: v, persistentVolumeClaim: {claimName: a}}], "+nginx("volumeMounts: [{name: v, mountPath: /v}]")))
	spec.SetReplicas(c.Services("shop")[0].GetSpec(), 1)
	c.put(kubetest.Manifest(t, kinds.Deployments, "metadata: {name: other}"))
	due := translate.Due(c)
	if len(due) != 1 || due[0].Object.GetName() != "web" {
		t.Fatalf("got %v, want a write of web", due)
	}

	t.Log("a removed service is not created again")
	kubetest.Must(t, c.Commit(kubetest.Merge(t, &kubepb.WriteDocumentsRequest{}, `stack: "shop" remove {kind: KIND_SERVICE name: "shop_web"}`)))
	kubetest.Must(t, c.write(due[0]).ToAggregate())
	kubetest.Match(t, "due write", c.last.Request, "objects: null")
	kubetest.Equal(t, "dependent", service(t, c.apply(kinds.NetworkPolicies, "")).GetName(), "shop_other")
}
