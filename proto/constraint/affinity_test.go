package constraint

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
)

func TestParseAffinity(t *testing.T) {
	for s, want := range map[string]struct {
		service, condition string
		weight             int
	}{
		"node.labels.disk==ssd":                          {"", "node.labels.disk==ssd", 1},
		"node.labels.disk!=hdd,weight=5":                 {"", "node.labels.disk!=hdd", 5},
		"service!=db,required":                           {"db", "service!=db", 0},
		"service==db,required,topology=node.labels.zone": {"db", "service==db", 0},
		"service==db":                                    {"db", "service==db", 1},
		" service != db ,weight=100000":                  {"db", "service!=db", 100_000},
	} {
		a, err := ParseAffinity(s)
		if err != nil || a.Service() != want.service || a.String() != want.condition || a.Weight != want.weight {
			t.Errorf("ParseAffinity(%q) = %s of service %q, weight %d, %v", s, a, a.Service(), a.Weight, err)
		}
	}
	for s, want := range map[string]string{
		"":                                   "use service==NAME or a constraint",
		"disk==ssd":                          `unknown key "disk"`,
		"service":                            "want KEY==VALUE",
		"service==":                          "use service==NAME",
		"service==a b":                       "use service==NAME",
		"node.id==a,weight=0":                "use a weight from 1 to 100000",
		"node.id==a,weight=-1":               "use a weight from 1 to",
		"node.id==a,weight=100001":           "use a weight from 1 to",
		"node.id==a,weight=":                 "use a weight from 1 to",
		"node.id==a,required":                "use a constraint",
		"service==db,required,weight=2":      "without a weight",
		"service==db,weight=2,required":      "without a weight",
		"service==db,required,topology=zone": "topology=node.labels.NAME",
		"node.id==a,wait=1":                  "bad value",
		"node.id==a,weight=1,weight=2":       "use a weight from 1 to",
	} {
		if _, err := ParseAffinity(s); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("ParseAffinity(%q): %v, want one line with %q", s, err, want)
		}
	}
	if Condition("node.id==a,weight=5") != "node.id==a" || Condition("node.id==a") != "node.id==a" {
		t.Error("Condition did not strip only the weight")
	}
}
