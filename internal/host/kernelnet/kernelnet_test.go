package kernelnet

import (
	"testing"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
)

func TestMissing(t *testing.T) {
	needs.Root(t, "network namespaces")
	for _, f := range Features() {
		Missing([]Feature{{try: func() error {
			if err := f.try(); err != nil {
				t.Errorf("the kernel rejects the probe for %s: %v", f.Option, err)
			}
			return nil
		}}})
	}
	// No kernel has these features.
	absent := []Feature{
		{Option: "device", try: addLink(&netlink.GenericLink{LinkAttrs: named("x"), LinkType: "nosuch"})},
		{Option: "expression", try: addRule(nftables.TableFamilyARP, fib())},
		{Option: "rules", try: listRules(unix.AF_UNIX)},
	}
	if got := Missing(append(Features(), absent...)); len(got) != len(absent) {
		t.Errorf("missing: %v, want %v", got, absent)
	}
}
