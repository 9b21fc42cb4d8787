package probe

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/internal/finding"
)

// maxLookups limits the cost of a routing check. Beyond it, the check tests an even sample.
const maxLookups = 256

// lookup is a packet and the device through which it must leave.
type lookup struct {
	to   netip.Addr
	mark uint32
	link int
}

// Diverted requests the kernel's routing decision for the destinations of the data plane's routes and for the bridges'
// containers. It returns a [*finding.Error] if another program's route or rule takes precedence.
func Diverted(bridges []Bridge) error {
	var suspects []lookup
	err := kernel.In("", func(k *kernel.Handle) error {
		all, err := lookups(k, bridges)
		for i := 0; i < len(all); i += 1 + len(all)/maxLookups {
			if !all[i].succeeds(k) {
				suspects = append(suspects, all[i])
			}
		}
		return err
	})
	if len(suspects) == 0 {
		return err
	}
	// List the routes again, because a lookup also fails if its task has stopped in the meantime.
	return kernel.In("", func(k *kernel.Handle) error {
		all, err := lookups(k, bridges)
		if err != nil {
			return err
		}
		return describeDiversions(k, slices.DeleteFunc(suspects, func(l lookup) bool { return !slices.Contains(all, l) }))
	})
}

func lookups(k *kernel.Handle, bridges []Bridge) (all []lookup, err error) {
	var routes []kernel.ListedRoute
	if overlay, _ := k.Netlink.LinkByName(reserved.Overlay); overlay != nil { // without a cluster, no route is ours
		routes, err = kernel.ListRoutes(k)
	}
	for _, r := range routes {
		switch {
		case r.Protocol != reserved.RouteProtocol || r.Kind != unix.RTN_UNICAST:
		case r.Table == unix.RT_TABLE_MAIN:
			all = append(all, lookup{to: r.Dst.Addr(), link: r.Link})
		default: // a reply to an external client of another node
			all = append(all, lookup{exampleClient(r.Dst.Addr().Is6()), reserved.NodeMark(r.Table - reserved.NodeTable(0)), r.Link})
		}
	}
	for _, b := range bridges {
		if link, err := k.Netlink.LinkByName(b.Device); err == nil { // the bridge may have been removed
			for _, a := range b.Addrs {
				all = append(all, lookup{to: a, link: link.Attrs().Index})
			}
		}
	}
	return all, err
}

func exampleClient(v6 bool) netip.Addr {
	if v6 {
		return netip.MustParseAddr("2001:db8:4789::")
	}
	return netip.MustParseAddr("198.51.100.109")
}

// succeeds also accepts the host's own addresses, because the check for overlapping networks reports those.
func (l lookup) succeeds(k *kernel.Handle) bool {
	found, err := k.Netlink.RouteGetWithOptions(l.to.AsSlice(), &netlink.RouteGetOptions{Mark: l.mark})
	return err == nil && len(found) == 1 && (found[0].LinkIndex == l.link || found[0].Type == unix.RTN_LOCAL)
}

// describeDiversions names the causes instead of the affected addresses, which change with the tasks. It returns nil
// if no other program is responsible: the daemon itself repairs missing routes and rules.
func describeDiversions(k *kernel.Handle, failed []lookup) error {
	routes, err := kernel.ListRoutes(k)
	if err != nil {
		return err
	}
	var causes, commands []string
	byFamily := make(map[int]bool)
	for _, l := range failed {
		i := slices.IndexFunc(routes, func(r kernel.ListedRoute) bool {
			return r.Protocol != reserved.RouteProtocol && r.Table == unix.RT_TABLE_MAIN && r.Dst == cidr.Host(l.to)
		})
		if i < 0 {
			byFamily[nl.GetIPFamily(l.to.AsSlice())] = true
			continue
		}
		causes = appendNew(causes, fmt.Sprintf("another program's route to %s", l.to))
		commands = appendNew(commands, fmt.Sprintf("ip route del %s proto %d", l.to, routes[i].Protocol))
	}
	for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
		if !byFamily[family] {
			continue
		}
		rules, err := k.ListRules(family)
		if err != nil {
			return err
		}
		if cause, fix := bypassRules(rules, family); cause != "" {
			causes, commands = append(causes, cause), append(commands, fix...)
		}
	}
	if len(causes) == 0 {
		return nil
	}
	return &finding.Error{Text: "the traffic of containers is diverted by " + strings.Join(causes, " and "), Commands: commands}
}

// bypassRules describes the foreign rules that precede ours, and returns the commands that make our traffic skip them.
func bypassRules(rules []netlink.Rule, family int) (cause string, commands []string) {
	ip := map[int]string{unix.AF_INET: "ip", unix.AF_INET6: "ip -6"}[family]
	var foreign []int
	var bypasses []string
	for _, r := range rules {
		switch {
		case r.Priority > reserved.BridgePriority || r.Table == unix.RT_TABLE_LOCAL:
		case r.Protocol != reserved.RouteProtocol:
			foreign = append(foreign, r.Priority)
		case r.Priority == reserved.RulePriority:
			bypasses = append(bypasses, fmt.Sprintf("fwmark %#x/%#x goto %d", uint32(reserved.MarkTag), uint32(reserved.MarkTagMask), r.Priority+1))
		case r.Dst != nil:
			bypasses = append(bypasses, fmt.Sprintf("to %s lookup main", r.Dst))
		}
	}
	if len(foreign) == 0 {
		return "", nil
	}
	for _, b := range bypasses {
		if foreign[0] > 0 {
			commands = appendNew(commands, fmt.Sprintf("%s rule add priority %d %s  # until the next reboot", ip, min(foreign[0], reserved.RulePriority)-1, b))
		}
	}
	return fmt.Sprintf("a routing rule that precedes muster's (%q, priorities %d)", ip+" rule", slices.Compact(foreign)), commands
}
