package server

import (
	"fmt"
	"path"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

func (d *fakeDaemon) writeVolatile(r *kubepb.WriteVolatileRequest, reply *kubepb.WriteDocumentsResponse) error {
	if hook := d.beforeWrite; hook != nil {
		d.beforeWrite = nil
		if err := hook(); err != nil {
			return err
		}
	}
	doc := r.GetDocument()
	doc.Id = path.Join(doc.GetStack(), doc.GetResource(), doc.GetName())
	if d.documents[doc.GetId()].GetVersion() != doc.GetVersion() {
		return errdefs.ErrConflict
	}
	doc.Version, reply.Index = d.index+1, d.index+1
	if doc.GetContent() == nil {
		d.commit(&kubepb.FollowDocumentsResponse{GoneDocuments: []string{doc.GetId()}})
	} else {
		d.commit(&kubepb.FollowDocumentsResponse{Documents: []*clusterpb.Document{doc}})
	}
	return nil
}

func TestLeaseHasOneWinner(t *testing.T) {
	run(t, func(c apiClient) {
		const leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
		write := func(line, holder, version string, code int) string {
			c.t.Helper()
			w := c.expect(line, fmt.Sprintf("metadata: {name: l, resourceVersion: %q}\nspec: {holderIdentity: %s}", version, holder), code)
			return decode[metav1.PartialObjectMetadata](c.t, w).ResourceVersion
		}
		unlock, _ := c.server.lockStack(c.t.Context(), "default") // a slow write of the namespace
		defer unlock()
		first := write("POST "+leases, "a", "", 201)
		write("POST "+leases, "b", "", 409)
		second := write("PUT "+leases+"/l", "b", first, 200)
		write("PUT "+leases+"/l", "c", first, 409)
		write("PUT "+leases+"/l", "c", "", 422)
		c.daemon.beforeWrite = func() error { // a renewal through another manager
			return c.daemon.writeVolatile(&kubepb.WriteVolatileRequest{Document: c.daemon.documents["default/leases/l"]}, &kubepb.WriteDocumentsResponse{})
		}
		write("PUT "+leases+"/l", "c", second, 409)
		c.expect("GET "+leases, "", 200, `"holderIdentity":"b"`)
		c.expect("PATCH "+leases+"/l", `{"spec":{"leaseDurationSeconds":0}}`, 422, "greater than 0")
		c.expect("DELETE "+leases+"/l", "", 200)
	})
}

func TestEventsOfBothGroupsExpire(t *testing.T) {
	run(t, func(c apiClient) {
		const core, newer = "/api/v1/namespaces/default/events", "/apis/events.k8s.io/v1/namespaces/default/events"
		const timed = `{"metadata":{"name":"b"},"eventTime":"2000-01-01T00:00:00.000000Z","note":"second"`
		c.expectAll(exchanges{
			{"POST " + core, `{"metadata":{"name":"a"},"involvedObject":{"namespace":"other"}}`, 422, "does not match"},
			{"POST " + core, `{"metadata":{"name":"a"},"involvedObject":{"name":"x"},"message":"first"}`, 201, ""},
			{"POST " + newer, timed + "}", 422, "reportingInstance"},
			{"POST " + newer, timed + `,"reportingController":"c","reportingInstance":"i","action":"a","reason":"r"}`, 201, `"note":"second"`},
			{"GET " + core, "", 200, `"message":"second"`},
		})
		c.expect("GET "+newer+"?fieldSelector=regarding.name=x", "", 200, `"note":"first"`, "!second")
		time.Sleep(eventTTL / 2)
		c.expect("PATCH "+newer+"/a", `{"deprecatedCount":2}`, 200)
		time.Sleep(eventTTL/2 + time.Minute)
		c.expect("GET "+core, "", 200, `"count":2`, "!second")
	})
}
