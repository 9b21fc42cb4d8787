package constraint

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// long has the maximum length of a key or value.
var long = strings.Repeat("a", 128)

func TestParseTaint(t *testing.T) {
	for s, want := range map[string]bool{
		"gpu:no-schedule":                  true,
		"disk=failing:no-execute":          true,
		"example.com/a:no-execute":         true,
		"gpu":                              false,
		"gpu:":                             false,
		"gpu:NoSchedule":                   false,
		":no-schedule":                     false,
		"*:no-schedule":                    false,
		"a b:no-schedule":                  false,
		"a=b c:no-schedule":                false,
		"a=b=c:no-schedule":                false,
		"a:b:no-schedule":                  false,
		"a\n:no-schedule":                  false,
		long + "=" + long + ":no-schedule": true,
		long + "a:no-schedule":             false,
		"a=" + long + "a:no-schedule":      false,
	} {
		taint, err := ParseTaint(s)
		switch {
		case want && (err != nil || taint.String() != s):
			t.Errorf("ParseTaint(%q) = %s, %v", s, taint, err)
		case !want && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "use KEY[=VALUE]:no-schedule")):
			t.Errorf("ParseTaint(%q) = %v, want an invalid argument", s, err)
		}
	}
}

func TestParseToleration(t *testing.T) {
	for s, want := range map[string]bool{
		"gpu":                 true,
		"gpu=a100":            true,
		"gpu:no-schedule":     true,
		"gpu=a100:no-execute": true,
		"*":                   true,
		"*:no-schedule":       true,
		"*=a":                 false,
		"":                    false,
		"gpu:":                false,
		"gpu:never":           false,
		"a b":                 false,
		long:                  true,
		long + "a":            false,
	} {
		toleration, err := ParseToleration(s)
		switch {
		case want && (err != nil || toleration.String() != s):
			t.Errorf("ParseToleration(%q) = %s, %v", s, toleration, err)
		case !want && !errdefs.IsInvalidArgument(err):
			t.Errorf("ParseToleration(%q) = %v, want an invalid argument", s, err)
		}
	}
}

// TestTaints checks, for a node's taints and a service's tolerations, which taints block new tasks
// and which evict existing tasks.
func TestTaints(t *testing.T) {
	for name, tt := range map[string]struct{ node, service, repels, expels string }{
		"no taints":                      {},
		"no-schedule not tolerated":      {"gpu:no-schedule", "", "gpu:no-schedule", ""},
		"no-execute not tolerated":       {"gpu:no-execute", "", "gpu:no-execute", "gpu:no-execute"},
		"tolerated by key":               {"gpu=a:no-execute", "gpu", "", ""},
		"tolerated by key and value":     {"gpu=a:no-execute", "gpu=a", "", ""},
		"toleration with another value":  {"gpu=a:no-execute", "gpu=b", "gpu=a:no-execute", "gpu=a:no-execute"},
		"toleration with another key":    {"gpu:no-execute", "GPU", "gpu:no-execute", "gpu:no-execute"},
		"toleration with another effect": {"gpu:no-execute", "gpu:no-schedule", "gpu:no-execute", "gpu:no-execute"},
		"wildcard toleration":            {"gpu:no-execute old=1:no-schedule", "*", "", ""},
		"wildcard for one effect":        {"old=1:no-schedule gpu:no-execute", "*:no-schedule", "gpu:no-execute", "gpu:no-execute"},
		"one of two taints tolerated":    {"old=1:no-schedule gpu:no-execute", "gpu", "old=1:no-schedule", ""},
		"neither taint tolerated":        {"old=1:no-schedule gpu:no-execute", "", "old=1:no-schedule gpu:no-execute", "gpu:no-execute"},
		"toleration without a taint":     {"", "gpu", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			taints := Taints(&clusterpb.Node{Spec: &clusterpb.NodeSpec{Taints: strings.Fields(tt.node)}})
			tolerated := Tolerations(&clusterpb.Placement{Tolerations: strings.Fields(tt.service)})
			format := func(list []Taint) string {
				var texts []string
				for _, taint := range list {
					texts = append(texts, taint.String())
				}
				return strings.Join(texts, " ")
			}
			if got := format(Repelling(taints, tolerated)); got != tt.repels {
				t.Errorf("taints that block new tasks = %q, want %q", got, tt.repels)
			}
			if got := format(Expelling(taints, tolerated)); got != tt.expels {
				t.Errorf("taints that evict tasks = %q, want %q", got, tt.expels)
			}
		})
	}
}
