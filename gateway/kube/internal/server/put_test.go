package server

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

func TestErrorsOfTheLeader(t *testing.T) {
	run(t, func(c apiClient) {
		for _, tt := range []struct {
			err             error
			code, writeCode int
		}{
			{errdefs.ErrUnauthenticated, 401, 401},
			{errdefs.ErrPermissionDenied, 403, 403},
			{call.ErrLocked(), 503, 503},
			{context.DeadlineExceeded, 504, 504},
			{context.Canceled, 504, 504},
			{errdefs.ErrConflict, 409, 409},
			{errdefs.ErrResourceExhausted, 413, 413},
			{errdefs.ErrNotFound, 404, 422},
			{errdefs.ErrAlreadyExists, 409, 422},
			{errdefs.ErrInvalidArgument, 400, 422},
			{errdefs.ErrFailedPrecondition, 400, 422},
			{errdefs.ErrOutOfRange, 400, 422},
			{io.EOF, 500, 500},
		} {
			kubetest.Equal(c.t, tt.err.Error(), int(statusOf(tt.err).Code), tt.code)
			c.daemon.beforeWrite = func() error { return tt.err }
			c.expect("POST "+deployments, web, tt.writeCode)
		}
	})
}

func TestRejectionNamesAField(t *testing.T) {
	for _, tt := range []struct{ resource, message, want string }{
		{kinds.Services, "port 80/tcp is in use", "spec.ports[0].port"},
		{kinds.Services, "port 800/tcp is in use", "spec"},
		{kinds.Secrets, "too large", "data"},
		{kinds.Namespaces, "a stack has this name", "metadata.name"},
	} {
		err := invalidTranslation(kubetest.Object(t, tt.resource), errors.New(tt.message))
		kubetest.Equal(t, tt.message, statusOf(err).Details.Causes[0].Field, tt.want)
	}
}

func TestWritePreconditions(t *testing.T) {
	run(t, func(c apiClient) {
		const a, scale = configMaps + "/a", deployments + "/web/scale"
		c.createMap("a", "")
		later := c.createMap("b", "").ResourceVersion
		c.create(deployments, web)
		c.expectAll(exchanges{
			{"POST " + configMaps, "metadata: {name: c, resourceVersion: '5'}", 400, "should not be set"},
			{"POST " + configMaps, "metadata: {name: c, resourceVersion: '0'}", 201, ""},
			{"POST " + configMaps, "metadata: {name: c}", 409, "!generate"},
			{"POST " + namespaces, "metadata: {name: c, namespace: ignored}", 201, "!ignored"},
			{"PUT " + configMaps + "/none", "metadata: {name: a}", 400, "does not match"},
			{"PATCH " + namespaces + "/default", `{"metadata":{"labels":{"a":"b"}}}`, 200, `"a":"b"`},
			{"PATCH " + configMaps + "/none", "{}", 404, ""},
			{"PUT " + a, "metadata: {name: a, uid: other}", 409, "UID in precondition"},
			{"PUT " + a, "metadata: {name: a, resourceVersion: x}", 400, ""},
			{"PUT " + a, "metadata: {name: a, resourceVersion: '99999'}", 409, ""},
			{"PUT " + a, "metadata: {name: a, labels: {a: b c}}", 422, "metadata.labels"},
			{"PUT " + a + "?dryRun=All", "metadata: {name: a}", 200, "resourceVersion"},
			{"PUT " + a, "metadata: {name: a, resourceVersion: '" + later + "'}", 200, `!"data"`},
			{"DELETE " + a, "preconditions: {resourceVersion: '" + later + "'}", 409, "ResourceVersion in the precondition"},
			{"PUT " + scale, "metadata: {name: other}", 400, "does not match"},
			{"PUT " + scale, "{", 400, "cannot be handled"},
			{"PUT " + scale, "metadata: {name: web}\nspec: {replicas: -1}", 422, `"kind":"Scale"`},
			{"PUT " + scale, "metadata: {name: web}", 200, `"spec":{}`},
		})
	})
}

func TestBodies(t *testing.T) {
	run(t, func(c apiClient) {
		const patch = "PATCH " + configMaps + "/a"
		c.with("User-Agent", "helm/4.0").expect("POST "+configMaps, "metadata: {name: a}\ndata: {k: v}", 201, `"manager":"helm"`)
		c.expect(patch, `{"data":{"k":"`+strings.Repeat("a", maxBody-100)+`"}}`, 413, "the patched object")
		c.expect(patch, `{"data":1}`, 422, "!cannot be handled")
		c.with("Content-Type", "application/json-patch+json").expectAll(exchanges{
			{patch, "{}", 400, "error decoding patch"},
			{patch, `[{"op":"test","path":"/data/k","value":"other"}]`, 422, ""},
			{patch, "[" + strings.Repeat(`{"op":"remove","path":""},`, maxOperations) + `{"op":"remove","path":""}]`, 413, "maximum operations"},
		})
		c.with("Content-Type", "application/apply-patch+yaml").expectAll(exchanges{
			{patch + "?fieldManager=a", "{", 400, "error decoding YAML"},
			{patch + "?fieldManager=a&force=false", "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {k: other}}", 409, "conflict"},
			{"PATCH " + deployments + "/web/scale?fieldManager=a", "{}", 415, ""},
			{"PATCH /api/v1/nodes/new?fieldManager=a", "{apiVersion: v1, kind: Node, metadata: {name: new}}", 404, ""},
		})
		c.with("Content-Type", "text/plain").expectAll(exchanges{
			{"POST " + accessReviews, "{}", 415, ""},
			{"DELETE " + configMaps + "/a", "{}", 415, ""},
			{"DELETE " + configMaps + "/a", "", 200, `"status":"Success"`},
		})
	})
}

func TestUpdateDoesNotPinAPodToItsNode(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(pods, kubetest.Manifest(c.t, kinds.Pods))
		c.daemon.start("default_web_pod", 1)
		c.expect("PATCH "+pods+"/web", `{"metadata":{"labels":{"a":"b"}}}`, 200, `"nodeName":"node"`)
		kubetest.EqualProto(c.t, "placement", c.daemon.services["default_web_pod"].GetSpec().GetTask().GetPlacement(), "")
	})
}

func TestReplaceDoesNotWarnAboutTheDefaultStrategy(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(deployments, database("Deployment", dataClaim, ""))
		edited := strings.ReplaceAll(string(c.read(deployments+"/db")), "postgres", "mysql")
		kubetest.Equal(c.t, "warning", c.expect("PUT "+deployments+"/db", edited, 200).Header().Get("Warning"), "")
	})
}

func TestLeadersWarningsNameManifestFields(t *testing.T) {
	run(t, func(c apiClient) {
		c.daemon.warnings = []*controlpb.Warning{{
			Text:  "published with mode=host",
			Parts: []*controlpb.WarningPart{{Text: "published with "}, {Text: "mode=host", Field: "ports.mode"}},
		}}
		expectWarning(c.t, c.expect("POST "+deployments, web, 201), "published with hostPort")
	})
}

func TestNodeUpdate(t *testing.T) {
	run(t, func(c apiClient) {
		const patch, cordon = "PATCH /api/v1/nodes/node", `{"spec":{"unschedulable":true}}`
		c.as("deployer").expect(patch+"?dryRun=All", cordon, 403)
		c.expectAll(exchanges{
			{patch, "{}", 200, ""},
			{patch + "?dryRun=All", cordon, 200, `"unschedulable":true`},
			{patch, `{"metadata":{"annotations":{"a":"b"}}}`, 422, "use a label"},
		})
		for code, err := range map[int]error{200: nil, 422: errdefs.ErrInvalidArgument, 503: errdefs.ErrUnavailable} {
			c.daemon.other = func(r proto.Message) error {
				kubetest.EqualProto(c.t, "request", r, `node: "node" spec {availability: AVAILABILITY_PAUSE}`)
				return err
			}
			c.expect(patch, cordon, code)
		}
	})
}

func TestDryRunShowsTheResult(t *testing.T) {
	run(t, func(c apiClient) {
		c.expect("POST "+namespaces+"/default/services?dryRun=All", kubetest.Manifest(c.t, kinds.Services), 201, `"clusterIP":"10.1.0.1"`)
		c.expect("POST "+deployments+"?dryRun=All", kubetest.Manifest(c.t, kinds.Deployments, "spec: {paused: true}"), 201, `"paused":true`)
	})
}

func TestWriteSucceedsWhileTheCacheLags(t *testing.T) {
	run(t, func(c apiClient) {
		c.createMap("a", "")
		c.daemon.batches = make(chan *kubepb.FollowDocumentsResponse, 1) // the server keeps reading the old channel
		c.expect("PATCH "+configMaps+"/a", `{"data":{"k":"2"}}`, 200, `"k":"2"`, `"resourceVersion":"3999"`)
		c.expect("GET "+configMaps+"/a", "", 504)
	})
}

func TestConflictsAreRetriedALimitedNumberOfTimes(t *testing.T) {
	run(t, func(c apiClient) {
		attempts := 0
		var conflict func() error
		conflict = func() error {
			attempts++
			c.daemon.beforeWrite = conflict
			c.daemon.commit(&kubepb.FollowDocumentsResponse{})
			return errdefs.ErrConflict
		}
		c.daemon.beforeWrite = conflict
		c.expect("POST "+configMaps, "metadata: {name: a}", 409)
		kubetest.Equal(c.t, "attempts", attempts, maxAttempts)
	})
}

func TestWriteTimesOutBehindAnotherWrite(t *testing.T) {
	run(t, func(c apiClient) {
		unlock, err := c.server.lockStack(c.t.Context(), "default")
		kubetest.Must(c.t, err)
		c.expect("PUT "+configMaps+"/a", "metadata: {name: a}", 504)
		unlock()
	})
}
