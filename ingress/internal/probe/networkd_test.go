package probe

import (
	"testing"
	"testing/fstest"
)

func TestNetworkd(t *testing.T) {
	const state, keep = "run/systemd/netif/state", "[Network]\nManageForeignRoutingPolicyRules=no\n"
	for name, tt := range map[string]struct {
		files map[string]string
		found bool
	}{
		"not running":       {nil, false},
		"defaults":          {map[string]string{state: ""}, true},
		"commented out":     {map[string]string{state: "", "etc/systemd/networkd.conf": "#ManageForeignRoutingPolicyRules=no\n"}, true},
		"main file":         {map[string]string{state: "", "etc/systemd/networkd.conf": keep}, false},
		"package's drop-in": {map[string]string{state: "", "usr/lib/systemd/networkd.conf.d/60-muster.conf": keep}, false},
	} {
		root := make(fstest.MapFS)
		for path, text := range tt.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := Networkd(root); len(got) > 0 != tt.found {
			t.Errorf("%s: got %v, want a finding: %t", name, got, tt.found)
		}
	}
}
