package probe

import (
	"fmt"
	"io/fs"
	"syscall"
	"testing"
	"testing/fstest"
	"time"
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

func TestNetworkdHasNotReadItsSettings(t *testing.T) {
	started := time.Unix(1000, 0)
	for written, want := range map[int64]string{999: "[]", 1001: "[[systemctl restart systemd-networkd]]"} {
		var got [][]string
		for _, f := range Networkd(fstest.MapFS{
			"run/systemd/netif/state":                               {},
			"run/systemd/units/invocation:systemd-networkd.service": {Mode: fs.ModeSymlink, Data: []byte("0123abcd"), ModTime: started},
			"usr/lib/systemd/networkd.conf.d/60-muster.conf": {
				Data: []byte("ManageForeignRoutingPolicyRules=no\n"), ModTime: time.Unix(1, 0), Sys: &syscall.Stat_t{Ctim: syscall.Timespec{Sec: written}},
			},
		}) {
			got = append(got, f.Commands)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("written at %d: got %v, want %s", written, got, want)
		}
	}
}
