package ui

import (
	"context"
	"strings"
	"testing"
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
