package hostcheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/host/kernelnet"
	"github.com/muster/muster/worker/executor/confinement"
)

// A missing feature fails one check, which disables the node only if the node needs the feature.
func TestMissingNetworkFeatures(t *testing.T) {
	for _, tt := range []struct {
		modules string
		member  bool
		want    string
	}{
		{"", true, ""},
		{"vxlan", false, "warning=true cluster networks: CONFIG_VXLAN"},
		{"vxlan", true, "warning=false cluster networks: CONFIG_VXLAN"},
		{"veth", false, "warning=false container networks: CONFIG_VETH"},
		{"veth nft_numgen", true, "warning=false cluster networks: CONFIG_VETH, CONFIG_NFT_NUMGEN"},
		{"bridge", true, "warning=true bridge networks and builds: CONFIG_BRIDGE"},
		{"nft_hash", true, "warning=true sticky sessions: CONFIG_NFT_HASH"},
	} {
		h := &Host{machine: confinement.Machine{Seccomp: true}, isMember: func() bool { return tt.member }, tested: make(chan struct{})}
		present := func(f kernelnet.Feature) bool { return !slices.Contains(strings.Fields(tt.modules), f.Module) }
		h.latest.Store(&result{missing: slices.DeleteFunc(kernelnet.Features(), present)})
		close(h.tested)
		var got strings.Builder
		for _, c := range h.Checks() {
			if err := c.Look(t.Context()); err != nil {
				fmt.Fprintf(&got, "warning=%t %v", c.Warning, err)
			}
		}
		if want := strings.Replace(tt.want, ":", " do not work, because the kernel is missing", 1); got.String() != want {
			t.Errorf("without %q: got %q, want %q", tt.modules, &got, want)
		}
	}
}

func TestOptionalFeaturesAreRarelyRetested(t *testing.T) {
	for name, tt := range map[string]struct {
		member  bool
		modules fstest.MapFS
		want    int
	}{
		"required":      {true, nil, 11},
		"optional":      {false, nil, 1},
		"module loaded": {false, fstest.MapFS{"vxlan": {}}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*retryPeriod+time.Second)
			defer cancel()
			h, tests := &Host{isMember: func() bool { return tt.member }, tested: make(chan struct{})}, 0
			h.run(ctx, func([]kernelnet.Feature) []kernelnet.Feature {
				tests++
				return []kernelnet.Feature{{Module: "vxlan", Use: kernelnet.ClusterNetworks}}
			}, tt.modules)
			if tests != tt.want {
				t.Errorf("%s: %d tests, want %d", name, tests, tt.want)
			}
		})
	}
}

func TestUnconfinedContainersAreAWarning(t *testing.T) {
	for failure, want := range map[error]string{
		nil:                     "",
		errors.New("no parser"): "warning=true containers run without an AppArmor profile: no parser",
	} {
		h := &Host{AppArmorFailure: failure, machine: confinement.Machine{Seccomp: true}, isMember: func() bool { return true }, tested: make(chan struct{})}
		close(h.tested)
		var got strings.Builder
		for _, c := range h.Checks() {
			if err := c.Look(t.Context()); err != nil {
				fmt.Fprintf(&got, "warning=%t %v", c.Warning, err)
			}
		}
		if got.String() != want {
			t.Errorf("got %q, want %q", &got, want)
		}
	}
}
