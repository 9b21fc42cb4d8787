package ingress

import (
	"errors"

	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/probe"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/ruleset"
)

// AdmitBridges exempts exactly the given bridges from Docker's FORWARD policy and from the routing tables of VPNs, in
// the process's network namespace. The probe repairs the exemption before it tests the firewalls.
func AdmitBridges(p *BridgeProbe, bridges []ruleset.Bridge) error {
	var named []Bridge
	rules := make(set.Set[netstate.Rule])
	for _, b := range bridges {
		named = append(named, Bridge{Device: b.Device})
		rules.Add(netstate.MainRule(reserved.BridgePriority, b.Subnet))
		rules.Add(netstate.MainRule(reserved.BridgePriority, reserved.OwnRange(b.Subnet.Addr().Is6())))
	}
	var devices []string
	if len(bridges) > 0 {
		devices = probe.BridgeDevices(named)
	}
	return kernel.In("", func(k *kernel.Handle) error {
		return errors.Join(k.SetBridgeRules(rules), p.forwarding().Docker.Set(reserved.BridgeChain, devices))
	})
}
