package server

import (
	"fmt"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// startPod creates the Deployment "web" with a patch, and starts one task with additional fields.
func (c apiClient) startPod(patch, fields string) (name string, task *clusterpb.Task) {
	c.t.Helper()
	c.create(deployments, kubetest.Manifest(c.t, kinds.Deployments, patch))
	c.change(func(d *fakeDaemon) { task = kubetest.Merge(c.t, d.start("default_web", 1), fields) })
	return names.Pod(kinds.Deployments, "web", task), task
}

func (c apiClient) evict(name, query string, code int) {
	c.t.Helper()
	c.expect("POST "+pods+"/"+name+"/eviction"+query, "metadata: {name: "+name+"}", code)
}

func TestEvictionRequests(t *testing.T) {
	run(t, func(c apiClient) {
		name, task := c.startPod("", "")
		c.expect("POST "+pods+"/"+name+"/eviction", "metadata: {name: other}", 400, "does not match")
		c.expect("POST "+pods+"/"+name+"/eviction", "{", 400, "cannot be handled")
		c.as("viewer").evict(name, "", 403)
		expectWarning(c.t, c.expect("DELETE "+pods+"/"+name+"?dryRun=All", "", 200), "")
		c.evict("none", "", 404)
		c.evict(name, "?dryRun=Some", 422)
		c.evict(name, "?dryRun=All", 201)
		kubetest.Equal(c.t, "desired state", task.GetDesired(), lifecycle.Running)
		c.expect("DELETE "+pods+"/"+name, "gracePeriodSeconds: 100000", 400, "at most 86400")
		for _, seconds := range []string{"7", "0"} {
			expectWarning(c.t, c.expect("DELETE "+pods+"/"+name, "gracePeriodSeconds: "+seconds, 200), "")
			c.expect("GET "+pods+"/"+name, "", 200, `"deletionGracePeriodSeconds":`+seconds)
		}
		c.change(func(d *fakeDaemon) {
			d.format = format.Third
			d.commit(&kubepb.FollowDocumentsResponse{})
		})
		expectWarning(c.t, c.expect("DELETE "+pods+"/"+name, "gracePeriodSeconds: 0", 200), "has no effect")
	})
}

func TestWhichPodsABudgetProtects(t *testing.T) {
	const unready = "status {unready: true}"
	for name, tt := range map[string]struct {
		budget, task string
		code         int
	}{
		"ready":                           {"unhealthyPodEvictionPolicy: AlwaysAllow", "", 429},
		"not selected":                    {"selector: {matchLabels: {app: db}}", "", 201},
		"pending":                         {"", "status {state: TASK_STATE_PREPARING}", 201},
		"terminating":                     {"", "desired: TASK_STATE_SHUTDOWN", 201},
		"unready":                         {"", unready, 429},
		"unready with the default policy": {"unhealthyPodEvictionPolicy: IfHealthyBudget", unready, 429},
		"unready within the budget":       {"minAvailable: 0", unready, 201},
		"unready and always allowed":      {"unhealthyPodEvictionPolicy: AlwaysAllow", unready, 201},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c apiClient) {
				c.create("/apis/policy/v1/namespaces/default/poddisruptionbudgets",
					kubetest.Manifest(c.t, kinds.PodDisruptionBudgets, "spec: {selector: {}, minAvailable: 1}", kubetest.Nest("spec", tt.budget)))
				pod, _ := c.startPod("", tt.task)
				c.evict(pod, "", tt.code)
			})
		})
	}
}

func TestDrainReplacesASolePodFirst(t *testing.T) {
	writer := "template: {spec: {volumes: [{name: v, hostPath: {path: /a}}], " + kubetest.Container("volumeMounts: [{name: v, mountPath: /v}]") + "}}"
	for name, tt := range map[string]struct {
		spec, task, query string
		// err, rebalance and replaced are the results of a restart: its error, its status, and fields of the old task.
		err                 error
		rebalance, replaced string

		code, restarts int
		keepsRunning   bool
	}{
		"replaced":           {replaced: "desired: TASK_STATE_SHUTDOWN", code: 201, restarts: 1},
		"replaced and gone":  {replaced: "status {state: TASK_STATE_SHUTDOWN}", code: 201, restarts: 1},
		"slow replacement":   {code: 429, restarts: 1, keepsRunning: true},
		"failed replacement": {rebalance: "ended_at {}", code: 201, restarts: 1},
		"rollout":            {err: errdefs.ErrFailedPrecondition, code: 201, restarts: 1},
		"no leader":          {err: errdefs.ErrUnavailable, code: 503, restarts: 2, keepsRunning: true},
		"dry run":            {query: "?dryRun=All", code: 201, keepsRunning: true},
		"unready":            {task: "status {unready: true}", code: 201},
		"two replicas":       {spec: "replicas: 2", code: 201},
		"no surge":           {spec: "strategy: {type: Recreate}", code: 201},
		"writable storage":   {spec: writer, code: 201},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c apiClient) {
				c.daemon.commit(kubetest.Merge(c.t, &kubepb.FollowDocumentsResponse{}, `nodes {id: "node" spec {availability: AVAILABILITY_PAUSE}}`))
				c.create(deployments, kubetest.Manifest(c.t, kinds.Deployments, "metadata: {name: other}"))
				pod, task := c.startPod(kubetest.Nest("spec", tt.spec), tt.task)
				restarts := 0
				c.daemon.other = func(proto.Message) error {
					restarts++
					if tt.err == nil {
						svc := kubetest.Merge(c.t, c.daemon.services["default_web"], fmt.Sprintf("rebalance {restart: %q %s}", task.GetId(), tt.rebalance))
						kubetest.Merge(c.t, task, tt.replaced)
						c.daemon.commit(&kubepb.FollowDocumentsResponse{Services: []*clusterpb.Service{svc}, Tasks: []*clusterpb.Task{task}})
					}
					return tt.err
				}
				c.evict(pod, tt.query, tt.code)
				if tt.code != 201 { // kubectl retries
					c.evict(pod, tt.query, tt.code)
				}
				kubetest.Equal(c.t, "keeps running", lifecycle.Wanted(task), tt.keepsRunning)
				kubetest.Equal(c.t, "restarts", restarts, tt.restarts)
			})
		})
	}
}

func TestPodDeadlineNeedsFormat4(t *testing.T) {
	run(t, func(c apiClient) {
		c.change(func(d *fakeDaemon) { d.format = format.Third })
		c.expect("POST "+pods, kubetest.Manifest(c.t, kinds.Pods, "spec: {activeDeadlineSeconds: 5}"), 422, "needs state format 4")
	})
}

func TestNewImageOfAPodWithEmptyDirNeedsFormat4(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(pods, kubetest.Manifest(c.t, kinds.Pods, "spec: {volumes: [{name: d, emptyDir: {}}]}"))
		c.expect("PATCH "+pods+"/web", `{"spec":{"containers":[{"name":"app","image":"nginx:2"}]}}`, 200)
		c.change(func(d *fakeDaemon) { d.format = format.Third })
		c.expect("PATCH "+pods+"/web", `{"spec":{"containers":[{"name":"app","image":"nginx:3"}]}}`, 422, "needs state format 4")
	})
}
