package containers

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/muster/muster/gateway/docker/rest"
)

// call sends a request for the node's container, whose ID replaces {id}.
func (n *standaloneNode) call(method, path, body string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, strings.Replace(path, "{id}", n.id, 1), strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	rest.Handler{Routes: Routes(n), Log: slog.New(slog.DiscardHandler)}.ServeHTTP(w, r)
	return w
}

func TestInspectFollowsTheVersion(t *testing.T) {
	node := newStandaloneNodeWith(t, `{"Image":"app","Hostname":"h","HostConfig":{"NetworkMode":"net","Mounts":[{"Type":"volume","Target":"/a/"}]}}`)
	aliases := `"Aliases":["` + node.id[:12] + `","h"]`
	for _, c := range []struct {
		version, text string
		want          bool
	}{
		{"1.44", aliases, true},
		{"1.45", aliases, false},
		{"1.47", "ImageManifestDescriptor", false},
		{"1.48", "ImageManifestDescriptor", true},
		{"1.51", `"Mode":"z"`, true},
	} {
		if got := node.call(http.MethodGet, "/v"+c.version+"/containers/{id}/json", "").Body.String(); strings.Contains(got, c.text) != c.want {
			t.Errorf("%s: want %s to be present: %t\n%s", c.version, c.text, c.want, got)
		}
	}
}

func TestOldClientsKeepThePidsLimit(t *testing.T) {
	for version, want := range map[string]string{"1.39": `"PidsLimit":32`, "1.40": `"PidsLimit":0`} {
		node := newStandaloneNodeWith(t, `{"Image":"app","HostConfig":{"PidsLimit":32}}`)
		node.call(http.MethodPost, "/v"+version+"/containers/{id}/update", `{"CpuShares":512,"PidsLimit":0}`)
		if got := node.call(http.MethodGet, "/containers/{id}/json", "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: want %s in %s", version, want, got)
		}
	}
}

func TestAttachErrorsAreRawLines(t *testing.T) {
	w := newStandaloneNode(t).call(http.MethodPost, "/containers/{id}/attach?detachKeys=ctrl-A,a", "")
	if w.Code != http.StatusBadRequest || w.Body.String() != "Invalid detach keys (ctrl-A,a) provided\r\n" || w.Header().Get("Connection") != "close" {
		t.Errorf("status %d, header %v, body %q", w.Code, w.Header(), w.Body)
	}
}

func TestStatsOmitUnusedDisks(t *testing.T) {
	node := newStandaloneNode(t)
	node.samples = 1
	if got := node.call(http.MethodGet, "/containers/{id}/stats?stream=0&one-shot=1", "").Body.String(); !strings.Contains(got, `"io_service_bytes_recursive":null`) {
		t.Error(got)
	}
}
