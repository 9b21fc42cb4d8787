package provision

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseTargets(t *testing.T) {
	for arg, want := range map[string]string{
		"me@[2001:db8::1]:2222": "[me@[2001:db8::1]:2222] <nil>",
		"ssh://m1/run/m.sock":   "[m1/run/m.sock] <nil>",
		"root@192.0.2.1/24":     "must be USER@HOST",
		"root@2001:db8::1":      "in brackets",
		"root@-m1":              "must be USER@HOST",
	} {
		if got := fmt.Sprint(ParseTargets([]string{arg})); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", arg, got, want)
		}
	}
}
