package server

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
)

func TestOlderLeaderAcceptsWritesAndUndoWarns(t *testing.T) {
	const template = `"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"name":"web","image":"nginx"}]}`
	for _, test := range []struct {
		patchType, patch string
		undo             bool
	}{
		{"json", `[{"op":"replace","path":"/spec/template","value":{` + template + `}}]`, true},
		{"strategic-merge", `{"spec":{"template":{"$patch":"replace",` + template + `}}}`, true},
		{"strategic-merge", `{"spec":{"template":{` + template + `}}}`, false},
	} {
		run(t, func(c apiClient) {
			c.expect("POST "+deployments, web, 201)
			c.expect("PATCH "+deployments+"/web", strings.Replace(web, "nginx", "httpd", 1), 200)
			c.daemon.beforeWrite = func() error {
				return errdefs.ErrInvalidArgument.WithMessage("WriteDocumentsRequest has 40 bytes of fields that are unknown to this version")
			}
			w := c.with("Content-Type", "application/"+test.patchType+"-patch+json").expect("PATCH "+deployments+"/web", test.patch, 200, "nginx")
			if warning := w.Header().Get("Warning"); strings.Contains(warning, "cannot restore") != test.undo {
				t.Errorf("%s: the warning is %q, want one about an undo: %t", test.patch, warning, test.undo)
			}
		})
	}
}
