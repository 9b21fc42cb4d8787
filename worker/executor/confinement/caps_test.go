package confinement

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/pkg/cap"
	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/proto/spec"
)

func TestMergeCaps(t *testing.T) {
	known := slices.Clone(cap.Known())
	t.Cleanup(func() {
		if diff := cmp.Diff(known, cap.Known()); diff != "" {
			t.Errorf("the library's list was changed:\n%s", diff)
		}
	})
	tests := map[string]struct {
		add, drop string
		has, not  string
		count     int
	}{
		"default":             {count: 14, has: "CAP_KILL", not: "CAP_SYS_ADMIN"},
		"add":                 {add: "net_admin CAP_SYS_TIME", count: 16, has: "CAP_NET_ADMIN CAP_SYS_TIME"},
		"add one twice":       {add: "KILL kill", count: 14},
		"drop":                {drop: "cap_kill", count: 13, not: "CAP_KILL"},
		"drop all":            {drop: "ALL", count: 0},
		"drop all except one": {drop: "all", add: "CHOWN", count: 1, has: "CAP_CHOWN"},
		"add all":             {add: "ALL", count: 41, has: "CAP_SYS_ADMIN"},
		"add all except one":  {add: "ALL", drop: "SYS_ADMIN", count: 40, not: "CAP_SYS_ADMIN"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got, err := mergeCaps(spec.Capabilities(), strings.Fields(tt.add), strings.Fields(tt.drop))
			if err != nil || len(got) != tt.count {
				t.Errorf("%d capabilities, %v, want %d: %q", len(got), err, tt.count, got)
			}
			all := " " + strings.Join(got, " ") + " "
			for c := range strings.FieldsSeq(tt.has) {
				if !strings.Contains(all, " "+c+" ") {
					t.Errorf("%s is missing", c)
				}
			}
			if tt.not != "" && strings.Contains(all, " "+tt.not+" ") {
				t.Errorf("%s is there", tt.not)
			}
		})
	}
}

// TestCapabilitiesMatchContainerd checks that the capability list matches containerd's, which is
// indexed by number.
func TestCapabilitiesMatchContainerd(t *testing.T) {
	if got, want := spec.Capabilities(), cap.Known(); !slices.Equal(got, want) {
		t.Errorf("capabilities %q, want %q", got, want)
	}
}
