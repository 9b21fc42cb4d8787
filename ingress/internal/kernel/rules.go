package kernel

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
)

// ListRules lists the routing rules of a family in the order of their priorities, regardless of their owner.
func (k *Handle) ListRules(family int) ([]netlink.Rule, error) {
	list, err := RetryDump(func() ([]netlink.Rule, error) { return k.Netlink.RuleList(family) })
	if err != nil {
		return nil, fmt.Errorf("list routing rules: %w", err)
	}
	return list, nil
}

func (k *Handle) readRules(s *netstate.State) (err error) {
	s.Rules, err = k.ownRules(false)
	return err
}

// ownRules returns the rules of either the bridge networks or the data plane.
func (k *Handle) ownRules(bridges bool) (set.Set[netstate.Rule], error) {
	rules := make(set.Set[netstate.Rule])
	for _, family := range k.families() {
		list, err := k.ListRules(family)
		if err != nil {
			return nil, err
		}
		for _, r := range list {
			if r.Protocol != reserved.RouteProtocol || bridges != (r.Priority == reserved.BridgePriority) {
				continue
			}
			p := netstate.Rule{V6: family == unix.AF_INET6, Priority: r.Priority, Invert: r.Invert, Mark: r.Mark}
			if r.Mask != nil {
				p.Mask = *r.Mask
			}
			if r.Dst != nil {
				p.To = cidr.FromIPNet(r.Dst)
			}
			if r.Goto > 0 {
				p.GoTo = r.Goto
			} else if r.Table > 0 {
				p.Table = uint32(r.Table)
			}
			rules.Add(p)
		}
	}
	return rules, nil
}

// SetBridgeRules replaces the routing rules of the bridge networks.
func (k *Handle) SetBridgeRules(want set.Set[netstate.Rule]) error {
	have, err := k.ownRules(true)
	if err != nil {
		return err
	}
	return errors.Join(TryAll(want.Minus(have), k.addRule), TryAll(have.Minus(want), k.deleteRule))
}

func (k *Handle) addRule(r netstate.Rule) error {
	if err := k.Netlink.RuleAdd(r.Netlink()); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add routing rule %s: %w", r, err)
	}
	return nil
}

func (k *Handle) deleteRule(r netstate.Rule) error {
	return DeleteError("routing rule", r, k.Netlink.RuleDel(r.Netlink()))
}
