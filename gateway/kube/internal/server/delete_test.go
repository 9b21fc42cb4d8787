package server

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestDeletionWithFinalizers(t *testing.T) {
	run(t, func(c apiClient) {
		const shop, kept, release = namespaces + "/shop", "metadata: {name: shop, finalizers: [a.test/keep]}", `{"metadata":{"finalizers":null}}`
		const content = shop + "/configmaps/shop"
		c.create(namespaces, kept)
		c.create(shop+"/configmaps", kept)
		expectWarning(c.t, c.expect("DELETE "+content, "", 200), "until its finalizers are removed: a.test/keep")
		expectWarning(c.t, c.expect("DELETE "+content, "", 200), "")
		c.expectAll(exchanges{
			{"DELETE " + content, "{", 400, ""},
			{"DELETE " + shop + "/configmaps", "preconditions: {uid: other}", 409, ""},
			{"DELETE " + shop + "/configmaps?labelSelector=!", "", 400, ""},
			{"PATCH " + content, `{"data":{"a":"b"}}`, 200, ""},
			{"DELETE " + shop, "", 409, "has finalizers"},
			{"PATCH " + content, release, 200, ""},
			{"DELETE " + content, "", 404, ""},
			{"DELETE " + shop, "", 200, "Terminating"},
			{"POST " + shop + "/configmaps", kept, 403, "being terminated"},
			{"PATCH " + shop, release, 200, ""},
			{"GET " + shop, "", 404, ""},
		})
	})
}

// expectWarning checks for a part of the first warning, or that there is none.
func expectWarning(t *testing.T, w *httptest.ResponseRecorder, want string) {
	t.Helper()
	if got := w.Header().Get("Warning"); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("the warning is %q, want %q", got, want)
	}
}

func TestPropagation(t *testing.T) {
	const gone, orphaned, owned = "[]", "[{metadata: {ownerReferences: null}}]", "[{metadata: {ownerReferences: [{}]}}]"
	for name, tt := range map[string]struct{ finalizers, options, otherOwner, want string }{
		"default":              {"", "", "", gone},
		"dry run":              {"", "dryRun: [All]", "", owned},
		"second owner":         {"", "", "{apiVersion: v1, kind: Secret, name: b, uid: b}", owned},
		"old option":           {"", "orphanDependents: true", "", orphaned},
		"finalizer":            {`"orphan"`, "", "", orphaned},
		"overridden finalizer": {`"orphan"`, "orphanDependents: false", "", gone},
		"terminating owner":    {`"a.test/keep"`, "propagationPolicy: Orphan", "", orphaned},
	} {
		run(t, func(c apiClient) {
			const secrets = namespaces + "/default/secrets"
			owner := c.createMap("a", `,"finalizers":[`+tt.finalizers+"]")
			c.create(secrets, fmt.Sprintf("metadata: {name: a, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: a, uid: %s}, %s]}", owner.UID, tt.otherOwner))
			c.expect("DELETE "+configMaps+"/a", tt.options, 200)
			kubetest.Match(c.t, name, c.read(secrets), "items: "+tt.want)
		})
	}
}

func TestForegroundDeletionWaitsForPods(t *testing.T) {
	for _, tt := range []struct{ finalizers, options, task, warning string }{
		{"", "gracePeriodSeconds: 0", "", ""},
		{"", "propagationPolicy: Foreground", "", "still terminating"},
		{"", "propagationPolicy: Foreground", "status {state: TASK_STATE_SHUTDOWN}", ""},
		{"foregroundDeletion", "", "", "still terminating"},
	} {
		run(t, func(c apiClient) {
			c.startPod("metadata: {finalizers: ["+tt.finalizers+"]}", tt.task)
			expectWarning(c.t, c.expect("DELETE "+deployments+"/web", tt.options, 200), tt.warning)
		})
	}
}

func TestDeleteJobOfACronJob(t *testing.T) {
	run(t, func(c apiClient) {
		const batch = "/apis/batch/v1/namespaces/default"
		c.create(batch+"/cronjobs", kubetest.Manifest(c.t, kinds.CronJobs))
		removal := &controlpb.RemoveRunRequest{}
		c.change(func(d *fakeDaemon) {
			kubetest.Merge(c.t, d.services["default_web_cron"], "job {runs {number: 7 state: STATE_COMPLETED}}")
			d.other = func(r proto.Message) error {
				proto.Merge(removal, r)
				return nil
			}
		})
		c.expect("DELETE "+batch+"/jobs/web-7?dryRun=All", "", 200)
		kubetest.EqualProto(c.t, "dry run", removal, "")
		c.expect("DELETE "+batch+"/jobs/web-7", "", 200)
		kubetest.EqualProto(c.t, "request", removal, `service: "default_web_cron" run: 7`)
	})
}
