package desired_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/internal/reserved"
)

func TestValidate(t *testing.T) {
	tests := map[string]func(*desired.Want){
		"index zero":           func(w *desired.Want) { w.Self.Index = 0 },
		"no data-path address": func(w *desired.Want) { w.Self.Underlay = netip.Addr{} },
		"unknown protocol":     func(w *desired.Want) { w.Ports[0].Protocol = unix.IPPROTO_DCCP },
	}
	for name, spoil := range tests {
		t.Run(name, func(t *testing.T) {
			w := desiredtest.Example()
			spoil(w)
			if err := desired.Validate(w); !errdefs.IsInvalidArgument(err) {
				t.Errorf("Validate = %v, want an invalid argument", err)
			}
		})
	}
	if err := desired.Validate(desiredtest.Example()); err != nil {
		t.Errorf("Validate of the example = %v", err)
	}
}

// TestInvalidNodeIsDropped checks that one node's invalid data does not block mesh updates on other
// nodes.
func TestInvalidNodeIsDropped(t *testing.T) {
	tests := map[string]func(*desired.Want){
		"index too large":      func(w *desired.Want) { w.Nodes[0].Index = reserved.MaxNodeIndex + 1 },
		"index of this node":   func(w *desired.Want) { w.Nodes[0].Index = w.Self.Index },
		"duplicate index":      func(w *desired.Want) { w.Nodes = append(w.Nodes, w.Nodes[0]) },
		"no data-path address": func(w *desired.Want) { w.Nodes[0].Underlay = netip.Addr{} },
		"mixed families":       func(w *desired.Want) { w.Nodes[0].Underlay = addr("fd77::1") },
	}
	for name, spoil := range tests {
		t.Run(name, func(t *testing.T) {
			w := desiredtest.Example()
			spoil(w)
			full := len(w.Nodes)
			got, bad := desired.DropInvalidNodes(w)
			if len(bad) != 1 || len(got.Nodes) != full-1 || len(w.Nodes) != full {
				t.Errorf("%d of %d nodes are left, errors %v", len(got.Nodes), full, bad)
			}
			if err := desired.Validate(got); err != nil {
				t.Errorf("the remaining state was rejected: %v", err)
			}
		})
	}
	if w := desiredtest.Example(); true {
		if got, bad := desired.DropInvalidNodes(w); got != w || bad != nil {
			t.Errorf("nodes were dropped from the valid example: %v", bad)
		}
	}
}

func TestVIPEndpoints(t *testing.T) {
	w := &desired.Want{Services: desiredtest.Services([]desired.Service{
		{Network: "x", Virtual: []netip.Addr{addr("10.0.0.9"), addr("fd00::9")}, Endpoints: []netip.Addr{addr("10.0.0.3"), addr("fd00::2"), addr("10.0.0.2"), addr("10.0.0.3")}},
		{Network: "y", Virtual: []netip.Addr{addr("10.1.0.9")}},
		{Network: "z", Endpoints: []netip.Addr{addr("10.2.0.1")}},
	}...)}
	for v6, want := range map[bool]string{
		false: "map[10.0.0.9:[10.0.0.2 10.0.0.3] 10.1.0.9:[]]",
		true:  "map[fd00::9:[fd00::2]]",
	} {
		if got := fmt.Sprint(desired.VIPEndpoints(w, v6)); got != want {
			t.Errorf("IPv6 %t: %s, want %s", v6, got, want)
		}
	}
}

// TestChangeOfRequiresFullPlan checks the changes that force a full rebuild.
func TestChangeOfRequiresFullPlan(t *testing.T) {
	for name, alter := range map[string]func(*desired.Want){
		"own data-path address changed": func(w *desired.Want) { w.Self.Underlay = addr("10.77.0.99") },
		"network added":                 func(w *desired.Want) { w.Networks = append(desiredtest.LabNetworks(), w.Networks...) },
		"own cluster port added":        func(w *desired.Want) { w.Own = []desired.Listener{{Protocol: unix.IPPROTO_TCP, Port: 2377}} },
		"node removed":                  func(w *desired.Want) { w.Nodes = w.Nodes[1:] },
		"node addresses changed":        func(w *desired.Want) { w.Nodes[1].Addrs = nil },
		"VXLAN port changed":            func(w *desired.Want) { w.Port = 4790 },
	} {
		w := desiredtest.Example()
		alter(w)
		if _, ok := desired.ChangeOf(desiredtest.Example(), w); ok {
			t.Errorf("%s: got an incremental change, want a full rebuild", name)
		}
	}
	c, ok := desired.ChangeOf(desiredtest.Example(), desiredtest.Example())
	if !ok || len(c.New.Ports)+c.New.Services.Len()+len(c.New.Nodes)+len(c.New.Tasks) > 0 {
		t.Errorf("ChangeOf identical states = %+v, %t, want an empty change", c.New, ok)
	}
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }
