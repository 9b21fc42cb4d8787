package resource

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// format formats a list in the syntax that users write.
func format(list []*clusterpb.GenericResource) string {
	var texts []string
	for _, r := range list {
		texts = append(texts, Format(r))
	}
	return strings.Join(texts, " ")
}

// offer parses a node's resources, one KIND=VALUE per word.
func offer(t *testing.T, s string) []*clusterpb.GenericResource {
	t.Helper()
	list, err := ParseOffer(strings.Fields(s))
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// want parses the resources that a service requests.
func want(t *testing.T, s string) (list []*clusterpb.GenericResource) {
	t.Helper()
	for f := range strings.FieldsSeq(s) {
		r, err := Parse(f)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, r)
	}
	return list
}

func TestParse(t *testing.T) {
	for s, want := range map[string]string{
		"gpu=2":                       "gpu=2",
		" NVIDIA-GPU = 1 ":            "NVIDIA-GPU=1",
		"nvidia.com/gpu=4":            "nvidia.com/gpu=4",
		"gpu":                         "use KIND=AMOUNT",
		"=2":                          "use KIND=AMOUNT",
		"gpu=":                        "use KIND=AMOUNT",
		"ssd=disk1":                   "cannot request a resource by name",
		"gpu=1=2":                     "cannot request a resource by name",
		"memory=1":                    "built in; use --reserve-memory",
		"gpu=0":                       "use a number from 1 to",
		"gpu=-1":                      "use a number from 1 to",
		"gpu=9999999999999":           "use a number from 1 to",
		"g pu=1":                      "for its kind",
		"%s=1":                        "for its kind",
		"a\nb=1":                      "for its kind",
		"gpu=99999999999999999999999": "use an amount",
	} {
		r, err := Parse(s)
		if err == nil {
			if Format(r) != want {
				t.Errorf("%q is %s, want %s", s, Format(r), want)
			}
			continue
		}
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("Parse(%q): %v, want one line with %q", s, err, want)
		}
	}
}

func TestParseOffer(t *testing.T) {
	for s, want := range map[string]string{
		"":                    "",
		"gpu=4 fpga=1":        "gpu=4 fpga=1",
		"ssd=disk1 ssd=disk2": "ssd=disk1,disk2",
		"gpu=GPU-45cb fpga=2": "gpu=GPU-45cb fpga=2",
		"dev=/dev/nvidia0":    "dev=/dev/nvidia0",
		"gpu=1 gpu=2":         "is already defined",
		"gpu=a gpu=2":         "is already defined",
		"gpu=2 gpu=a":         "is already defined",
		"gpu=a gpu=a":         "gpu=a is given twice",
		"gpu=a,b":             "for its name",
		"gpu":                 "or KIND=NAME for each instance",
		"gpu=0":               "use a number from 1 to",
		"gpu=1 GPU=1":         "in one spelling",
		"gpu=a=b":             "for its name",
	} {
		got, err := ParseOffer(strings.Fields(s))
		if err == nil {
			if format(got) != want {
				t.Errorf("%q is %s, want %s", s, format(got), want)
			}
			continue
		}
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseOffer(%q): %v, want %q", s, err, want)
		}
	}
}

// TestCheckRejectsInvalidResources checks invalid input that can arrive only through the API.
func TestCheckRejectsInvalidResources(t *testing.T) {
	var kinds []*clusterpb.GenericResource
	for i := range maxKinds + 1 {
		kinds = append(kinds, &clusterpb.GenericResource{Kind: fmt.Sprint("k", i), Amount: 1})
	}
	if err := CheckReserved(kinds[:maxKinds]); err != nil {
		t.Error(err)
	}
	both := []*clusterpb.GenericResource{{Kind: "gpu", Amount: 1, Names: []string{"a"}}}
	for name, err := range map[string]error{
		"too many kinds":              CheckReserved(kinds),
		"reservation by name":         CheckReserved([]*clusterpb.GenericResource{{Kind: "gpu", Names: []string{"a"}}}),
		"offer with amount and names": CheckOffer(both),
		"too many names":              CheckOffer([]*clusterpb.GenericResource{{Kind: "gpu", Names: make([]string, maxNames+1)}}),
	} {
		if !errdefs.IsInvalidArgument(err) {
			t.Errorf("%s: %v, want it rejected", name, err)
		}
	}
}

func TestPutAndRemove(t *testing.T) {
	list := want(t, "gpu=1 fpga=2")
	changed := Put(list, want(t, "gpu=3")[0])
	rest, was := Remove(changed, "fpga")
	_, none := Remove(changed, "ssd")
	if format(changed) != "gpu=3 fpga=2" || format(rest) != "gpu=3" || !was || none || format(list) != "gpu=1 fpga=2" {
		t.Errorf("%s, then %s; the first list is %s", format(changed), format(rest), format(list))
	}
}

func TestEnv(t *testing.T) {
	got := Env(offer(t, "gpu=2 nvidia-GPU=u1 nvidia-GPU=u2"))
	if diff := cmp.Diff([]string{"DOCKER_RESOURCE_GPU=2", "DOCKER_RESOURCE_NVIDIA-GPU=u1,u2"}, got); diff != "" {
		t.Error(diff)
	}
}

// TestStock allocates resources to tasks one at a time, and then checks the free resources against the node's
// current offer, which may differ from the original offer.
func TestStock(t *testing.T) {
	for name, tt := range map[string]struct {
		before, now   string
		takes         string // the tasks' requests, in order
		got           string
		then, missing string // one more request, and its unmet part
	}{
		"amount exceeded":                   {"gpu=4", "gpu=4", "gpu=2 gpu=1", "gpu=2 gpu=1", "gpu=2", "gpu=2"},
		"amount used up exactly":            {"gpu=4", "gpu=4", "gpu=3", "gpu=3", "gpu=1", ""},
		"named instances":                   {"ssd=a ssd=b ssd=c", "ssd=a ssd=b ssd=c", "ssd=2", "ssd=a,b", "ssd=1", ""},
		"named instances exhausted":         {"ssd=a ssd=b", "ssd=a ssd=b", "ssd=1 ssd=1", "ssd=a ssd=b", "ssd=1", "ssd=1"},
		"one of two kinds exhausted":        {"gpu=1 ssd=a", "gpu=1 ssd=a", "ssd=1", "ssd=a", "gpu=1 ssd=1", "ssd=1"},
		"both kinds exhausted":              {"gpu=1 ssd=a", "gpu=1 ssd=a", "ssd=1", "ssd=a", "gpu=2 ssd=1", "gpu=2 ssd=1"},
		"empty offer":                       {"", "", "", "", "gpu=1", "gpu=1"},
		"name no longer offered":            {"ssd=a ssd=b", "ssd=b", "ssd=1", "ssd=a", "ssd=1", ""},
		"kind no longer offered":            {"gpu=1", "ssd=a", "gpu=1", "gpu=1", "ssd=1", ""},
		"names changed to an amount":        {"gpu=a gpu=b", "gpu=3", "gpu=2", "gpu=a,b", "gpu=2", "gpu=2"},
		"amount changed to names":           {"gpu=3", "gpu=a gpu=b gpu=c", "gpu=2", "gpu=2", "gpu=2", "gpu=2"},
		"amount changed to names, one free": {"gpu=3", "gpu=a gpu=b gpu=c", "gpu=2", "gpu=2", "gpu=1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			before, now := NewStock(offer(t, tt.before)), NewStock(offer(t, tt.now))
			var reserved []*clusterpb.GenericResource
			for _, r := range want(t, tt.takes) {
				got := before.Pick([]*clusterpb.GenericResource{r})
				before.Take(got)
				reserved = append(reserved, got...)
			}
			if format(reserved) != tt.got {
				t.Fatalf("they got %s, want %s", format(reserved), tt.got)
			}
			now.Take(reserved)
			if got := format(now.Lacks(want(t, tt.then))); got != tt.missing {
				t.Errorf("missing for another task: %q, want %q", got, tt.missing)
			}
			now.Return(reserved)
			for _, r := range offer(t, tt.now) {
				if free, all := now.Free(r.GetKind()), r.GetAmount()+int64(len(r.GetNames())); free != all {
					t.Errorf("%d of %s are free again, want %d", free, r.GetKind(), all)
				}
			}
		})
	}
}

// TestNamedResourceSharedByTwoTasks checks that a named resource shared by two tasks is free only when both release
// it. Two tasks share a resource when one task waits for the other to stop.
func TestNamedResourceSharedByTwoTasks(t *testing.T) {
	s := NewStock(offer(t, "ssd=a ssd=b"))
	a := offer(t, "ssd=a")
	s.Take(a)
	s.Take(a)
	s.Return(a)
	if got := format(s.Pick(want(t, "ssd=1"))); got != "ssd=b" {
		t.Errorf("picked %s, want ssd=b", got)
	}
	s.Return(a)
	if got := format(s.Pick(want(t, "ssd=1"))); got != "ssd=a" {
		t.Errorf("picked %s, want ssd=a", got)
	}
}

func TestHas(t *testing.T) {
	for name, tt := range map[string]struct {
		offer, has string
		want       bool
	}{
		"empty offer":                {"", "", true},
		"enough":                     {"gpu=2", "gpu=2", true},
		"too little":                 {"gpu=1", "gpu=2", false},
		"name offered":               {"ssd=a ssd=b", "ssd=b", true},
		"name no longer offered":     {"ssd=a ssd=b", "ssd=c", false},
		"kind no longer offered":     {"gpu=2", "ssd=a", false},
		"amount changed to names":    {"gpu=a gpu=b", "gpu=2", true},
		"names changed to an amount": {"gpu=2", "gpu=a gpu=b", true},
	} {
		t.Run(name, func(t *testing.T) {
			if got := NewStock(offer(t, tt.offer)).Has(offer(t, tt.has)); got != tt.want {
				t.Errorf("%t, want %t", got, tt.want)
			}
		})
	}
}
