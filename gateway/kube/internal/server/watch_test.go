package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/internal/kube/kubename"
)

func TestWatchStartsAndEnds(t *testing.T) {
	run(t, func(c apiClient) {
		first, last := c.createMap("a", "").ResourceVersion, c.createMap("b", "").ResourceVersion
		const initial = "?resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&sendInitialEvents="
		for _, tt := range []struct {
			target, want string
			duration     time.Duration
		}{
			{"?timeoutSeconds=0", "ADDED a, ADDED b", time.Hour},
			{"/b?timeoutSeconds=90", "ADDED b", 90 * time.Second},
			{"?timeoutSeconds=1&resourceVersion=" + first, "ADDED b", time.Second},
			{initial + "false&timeoutSeconds=1", "BOOKMARK", time.Second},
			{initial + "true&timeoutSeconds=1&resourceVersion=" + last, "ADDED a, ADDED b, BOOKMARK true, BOOKMARK", time.Second},
		} {
			start := time.Now()
			kubetest.Equal(c.t, tt.target, events(c.t, c.send("GET /api/v1/watch/namespaces/default/configmaps"+tt.target, "")), tt.want)
			kubetest.Equal(c.t, tt.target, time.Since(start), tt.duration)
		}
		const brief = "/api/v1/watch/configmaps?timeoutSeconds=1&allowWatchBookmarks=true"
		kubetest.Equal(c.t, "tables with columns", strings.Count(string(c.accepting("Table").read(brief)), `"columnDefinitions":[`), 1)
		c.accepting("PartialObjectMetadata").expect("GET "+brief, "", 200, `"BOOKMARK","object":{"kind":"PartialObjectMetadata"`)
	})
}

func TestWatchOfNamespacesFollowsTheScope(t *testing.T) {
	run(t, func(c apiClient) {
		const grant = "viewer,stack=shop"
		w := c.as(grant).send("GET "+namespaces+"?watch=1", "")
		for _, name := range []string{"shop", "other"} {
			c.create(namespaces, "metadata: {name: "+name+"}")
			c.expect("DELETE "+namespaces+"/"+name, "", 200, `"kind":"Namespace"`)
		}
		c.change(func(d *fakeDaemon) { d.revoked = grant })
		time.Sleep(checkInterval)
		kubetest.Equal(c.t, "events", events(c.t, w), "ADDED shop, DELETED shop, ERROR")
	})
}

// closingWriter is the connection of a client that disconnects after a number of writes.
type closingWriter struct {
	*httptest.ResponseRecorder
	writes int
}

func (w *closingWriter) Write(p []byte) (int, error) {
	w.writes--
	if w.writes < 0 {
		return 0, io.ErrClosedPipe
	}
	return w.ResponseRecorder.Write(p)
}

func (c apiClient) disconnectAfter(writes int, target string) {
	r := httptest.NewRequestWithContext(c.t.Context(), http.MethodGet, target, nil)
	r.Header.Set(kubename.CredentialHeader, c.grant)
	c.server.ServeHTTP(&closingWriter{httptest.NewRecorder(), writes}, r)
}

func TestFailedWriteEndsTheResponse(t *testing.T) {
	run(t, func(c apiClient) {
		for writes, want := range []time.Duration{0, checkInterval} { // the second write is a bookmark
			start := time.Now()
			c.disconnectAfter(writes, configMaps+"?watch=1&allowWatchBookmarks=true")
			kubetest.Equal(c.t, "duration of the watch", time.Since(start), want)
		}
		c.create(configMaps, "metadata: {name: a}\ndata: {k: "+strings.Repeat("a", flushBytes)+"}")
		defer func() {
			kubetest.Equal(c.t, "end of a list in two pieces", fmt.Sprint(recover()), http.ErrAbortHandler.Error())
		}()
		c.disconnectAfter(1, configMaps)
	})
}
