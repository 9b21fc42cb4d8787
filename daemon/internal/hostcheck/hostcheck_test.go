package hostcheck

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/internal/kernelnet"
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
