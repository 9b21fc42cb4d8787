package selector_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/selector"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// of parses a requirement of the form "KEY OPERATOR VALUE...".
func of(text string) *clusterpb.Selector {
	words := strings.Split(text, " ")
	operator := clusterpb.Requirement_Operator(clusterpb.Requirement_Operator_value["OPERATOR_"+words[1]])
	return &clusterpb.Selector{Requirements: []*clusterpb.Requirement{{Key: words[0], Operator: operator, Values: words[2:]}}}
}

func TestMatches(t *testing.T) {
	labels := map[string]string{"app": "web", "cores": "8"}
	for _, tt := range []struct {
		requirement, text string
		want              bool
	}{
		{"app UNSPECIFIED web", "app=web", true},
		{"app IN db web", "app in (db,web)", true},
		{"app IN db", "app=db", false},
		{"tier IN ", "tier=", false},
		{"app NOT_IN web", "app notin (web)", false},
		{"tier NOT_IN web", "tier notin (web)", true},
		{"app EXISTS", "app", true},
		{"app DOES_NOT_EXIST", "!app", false},
		{"cores GREATER 7", "cores>7", true},
		{"cores GREATER 8", "cores>8", false},
		{"cores LESS 10", "cores<10", true},
		{"cores LESS 8", "cores<8", false},
		{"app LESS 10", "app<10", false},
	} {
		s := of(tt.requirement)
		if got, text, err := selector.Matches(s, labels), selector.Text(s), selector.Validate(s); got != tt.want || text != tt.text || err != nil {
			t.Errorf("%s: matches=%t, text %q, error %v; want %t, %q", tt.requirement, got, text, err, tt.want, tt.text)
		}
	}
	if !selector.Matches(nil, nil) {
		t.Error("an empty selector does not match")
	}
}

func TestValidate(t *testing.T) {
	for requirement, want := range map[string]string{
		" EXISTS": "label key", "a IN": "1 to 1000 values", "a EXISTS b": "no values", "a GREATER b": "one integer", "a LESS 1 2": "one integer",
	} {
		if err := selector.Validate(of(requirement)); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", requirement, err, want)
		}
	}
}
