package call_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
)

// TestPredicates also pins the error texts, because older clients recognize the errors by their text.
func TestPredicates(t *testing.T) {
	for _, tt := range []struct {
		err  error
		is   func(error) bool
		text string
	}{
		{call.ErrNoCluster(), call.IsNoCluster, "this node is in no cluster"},
		{call.ErrOnWorker("m1", errdefs.ErrFailedPrecondition), call.IsOnWorker, "this node is a worker"},
		{call.ErrNoLeader(), call.IsNoLeader, "the managers have no leader now: fewer than a majority of them can be reached, or they are electing one"},
		{call.ErrLocked(), call.IsLocked, "this manager is locked"},
		{call.ErrHalted("it has diverged"), call.IsHalted, "this manager has halted"},
		{call.ErrUnknownMethod(t.Context(), "/a.B/C", "1"), call.IsUnknownMethod, " does not exist in this daemon"},
	} {
		if !strings.Contains(tt.err.Error(), tt.text) {
			t.Errorf("%q does not contain %q, which older clients match", tt.err, tt.text)
		}
		if !tt.is(fmt.Errorf("list: %w", tt.err)) {
			t.Errorf("%q is not recognized", tt.err)
		}
		if tt.is(nil) || tt.is(fmt.Errorf("label %s: %w", tt.err.Error(), errdefs.Resolve(tt.err))) {
			t.Errorf("nil or an imitation of %q is recognized", tt.err)
		}
	}
}

func TestWithReason(t *testing.T) {
	if err := call.WithReason(nil, call.ReasonLocked); err != nil {
		t.Errorf("nil became %v", err)
	}
	inner := call.WithSubject(errdefs.ErrNotFound, call.ReasonImageUnresolved, "shop")
	if err := call.WithReason(inner, ""); call.ReasonOf(err) != call.ReasonImageUnresolved || call.SubjectOf(err) != "shop" {
		t.Errorf("the empty reason hides the inner reason: %#v", err)
	}
	if err := call.WithReason(inner, call.ReasonHalted); call.ReasonOf(err) != call.ReasonHalted || call.SubjectOf(err) != "" {
		t.Errorf("the outer reason does not take precedence: %#v", err)
	}
}

func TestDocsListAllReasons(t *testing.T) {
	find := func(path, pattern string) (names []string) {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(content), -1) {
			names = append(names, m[1])
		}
		return names
	}
	declared, documented := find("reason.go", `Reason\w+ .*= "(.*)"`), find("../../docs/reference/api.md", "(?m)^\\| `([A-Z_]+)` \\|")
	if len(declared) == 0 || !slices.Equal(declared, documented) {
		t.Errorf("the constants are %v, but the manual lists %v", declared, documented)
	}
}
