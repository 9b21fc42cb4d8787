package ui

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/muster/muster/proto/image"
)

func TestTimeoutLinksToTheDiagnosis(t *testing.T) {
	for _, allowed := range []bool{true, false} {
		p := &Page{Request: &Request{Allows: func(string, string) bool { return allowed }}, Err: context.DeadlineExceeded}
		html, err := p.Fragment()
		if err != nil || !strings.Contains(string(html), `href="/health"`) || strings.Contains(string(html), "/nodes/self/why") != allowed {
			t.Errorf("allowed=%t: %v\n%s", allowed, err, html)
		}
	}
}

func TestMissingRegistryLoginNamesTheCommand(t *testing.T) {
	for _, refusal := range []*image.Refusal{{Err: io.EOF, Unauthorized: true}, {Err: io.EOF, StatusCode: http.StatusForbidden}} {
		got := Message(refusal)
		if !strings.Contains(got, `"muster stack deploy"`) || !strings.Contains(got, "the dashboard has no registry logins") {
			t.Errorf("%+v: %s", *refusal, got)
		}
	}
}
