package runconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func expanding(env []string, args ...string) *clusterpb.Task {
	return &clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Expand: true, Env: env, Args: args}}}}
}

func TestWithVariables(t *testing.T) {
	for arg, want := range map[string]string{
		"$(A)": "$(B)-$(C)", "$(B)$(C)": "late", "$$(A)": "$(A)", "$$$(C)": "$late", "$(X)": "$(X)", "$()": "$()",
		"$(A": "$(A", "$": "$", "$x$": "$x$", "$($$": "$($", "$(X$(C))": "$(X$(C))", "$(F)": "$(B)",
	} {
		task := expanding([]string{"A=$(F)-$(C)", "B=", "C=late"}, arg)
		got, err := WithVariables(task, []string{"B=file", "F=$(B)"})
		if err != nil || pod.Main(got.GetSpec()).GetArgs()[0] != want {
			t.Errorf("%s: got %v, %v, want %s", arg, got, err, want)
		}
		if c := pod.Main(task.GetSpec()); len(c.GetEnv()) != 3 || c.GetArgs()[0] != arg {
			t.Errorf("the task was modified: %v", c)
		}
	}
}

func TestExponentialVariablesAreRejected(t *testing.T) {
	env := append([]string{"A=x"}, slices.Repeat([]string{"A=$(A)$(A)"}, 100)...)
	if _, err := WithVariables(expanding(env), nil); !errdefs.IsInvalidArgument(err) {
		t.Errorf("got %v", err)
	}
}

// FuzzExpand checks that doubling each $ protects any text from expansion.
func FuzzExpand(f *testing.F) {
	f.Add("$(A)$$($(")
	f.Fuzz(func(t *testing.T, s string) {
		v := variables{values: map[string]string{"A": "a"}}
		v.expand(s)
		if got := v.expand(strings.ReplaceAll(s, "$", "$$")); got != s {
			t.Errorf("%q became %q", s, got)
		}
	})
}

func TestUser(t *testing.T) {
	for _, tt := range [][3]string{{"", "app:1", "app:1"}, {"5", "app:1", "5"}, {":7", "app:1", "app:7"}, {":7", "", "0:7"}, {"5:", "app:1", "5"}, {":", "app:1", "app"}} {
		if got := User(&clusterpb.ContainerSpec{User: tt[0]}, tt[1]); got != tt[2] {
			t.Errorf("%q: got %s", tt, got)
		}
	}
}
