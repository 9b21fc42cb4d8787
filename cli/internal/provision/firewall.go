package provision

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/proto/port"
)

// firewall names the active firewall manager of a host. It is empty if there is none.
type firewall string

const (
	ufw       firewall = "ufw"
	firewalld firewall = "firewalld"
	// iptables has rules that the host restores from a file at boot.
	iptables firewall = "iptables"
	// prepared is any other firewall, if its administrator has written rules for the cluster ports.
	prepared firewall = "prepared"
)

// isConfigurable is false for "", and for rules that muster cannot make permanent, such as native nftables rules.
func (f firewall) isConfigurable() bool { return f == ufw || f == firewalld || f == iptables }

// The devices of tasks and bridge networks, and WireGuard's device. Keep them equal to docs/guides/install.md.
const forwardedDevices, wireguardDevice = "mu0 mu1 mt+ muster0 mb-+", "muwg0"

// ports are the cluster ports of one node.
type ports struct{ control, gossip, dataPath uint32 }

type portList struct {
	protocol string
	numbers  []string
}

func (p ports) lists() []portList {
	format := func(numbers ...uint32) (list []string) {
		slices.Sort(numbers)
		for _, n := range slices.Compact(numbers) {
			list = append(list, strconv.Itoa(int(n)))
		}
		return list
	}
	return []portList{{"tcp", format(p.control, p.gossip)}, {"udp", format(p.dataPath, p.gossip, port.Wireguard)}}
}

// allowDevices returns idempotent commands that admit the traffic of muster's devices.
func (f firewall) allowDevices(p ports) (commands []string) {
	if f == iptables {
		return openIptables(iptablesDeviceRules(p))
	}
	if f == firewalld {
		return firewallCmd("--zone=trusted --add-interface=" + strings.Join(strings.Fields(forwardedDevices+" "+wireguardDevice), " --add-interface="))
	}
	for device := range strings.FieldsSeq(forwardedDevices) {
		commands = append(commands, "ufw route allow in on "+device, "ufw route allow out on "+device)
	}
	for _, l := range p.lists() {
		commands = append(commands, fmt.Sprintf("ufw allow in on %s proto %s to any port %s comment muster", wireguardDevice, l.protocol, strings.Join(l.numbers, ",")))
	}
	return commands
}

// allowPeers returns idempotent commands that open the ports to the given addresses only.
func (f firewall) allowPeers(p ports, peers []netip.Addr) (commands []string) {
	if f == iptables {
		return openIptables(iptablesPeerRules(p, peers))
	}
	var rules []string
	for _, peer := range peers {
		family := "ipv6"
		if peer.Is4() {
			family = "ipv4"
		}
		for _, l := range p.lists() {
			commands = append(commands, fmt.Sprintf("ufw allow proto %s from %s to any port %s comment muster", l.protocol, peer, strings.Join(l.numbers, ",")))
			for _, number := range l.numbers {
				rules = append(rules, fmt.Sprintf("--add-rich-rule='rule family=%s source address=%s port port=%s protocol=%s accept'", family, peer, number, l.protocol))
			}
		}
	}
	if f == firewalld && len(rules) > 0 {
		return firewallCmd(strings.Join(rules, " "))
	}
	return commands
}

// firewallCmd changes both of firewalld's configurations, because a reload would discard the user's runtime rules.
func firewallCmd(options string) []string {
	return []string{"firewall-cmd " + options, "firewall-cmd --permanent " + options}
}

// mayOpenFirewalls reports whether the user agrees to changes of firewalls. It prompts only if one of the hosts has a
// firewall.
func (p *provisioner) mayOpenFirewalls(ctx context.Context, hosts []*host) bool {
	if p.openFirewall != nil {
		return *p.openFirewall
	}
	var names []string
	for _, h := range working(hosts) {
		if h.facts.firewall.isConfigurable() {
			names = append(names, fmt.Sprintf("%s (%s)", h.target.Account(), h.facts.firewall))
		}
	}
	switch {
	case len(names) == 0:
		return false
	case !p.env.AtTerminal():
		p.env.Warn("the firewall of " + strings.Join(names, ", ") + " is left unchanged; --open-firewall configures it for the cluster")
		return false
	}
	question := "Open the cluster ports between all nodes, and allow container traffic, which opens every published port"
	if slices.ContainsFunc(working(hosts), func(h *host) bool { return h.facts.firewall == iptables }) {
		question += ", and with iptables also 80 and 443"
	}
	return p.env.Agreed(ctx, "These hosts have an active firewall:", names, question+"?")
}

func (p *provisioner) configureFirewall(ctx context.Context, h *host, commands []string) error {
	if !h.facts.firewall.isConfigurable() {
		return p.skipFirewall(h)
	}
	if len(commands) == 0 {
		return nil
	}
	p.printf(h, "configuring %s", h.facts.firewall)
	output, err := h.shell.run(ctx, strings.Join(commands, "\n"))
	if err != nil {
		return fmt.Errorf("configure %s: %w", h.facts.firewall, err)
	}
	for line := range strings.Lines(output) {
		if number, ok := strings.CutPrefix(strings.TrimSpace(line), "restricted="); ok {
			p.printf(h, "port %s/tcp is left unchanged, because the firewall has its own rules for it", number)
		}
	}
	return nil
}

// skipFirewall reports that a host's firewall stays as it is. That is an error if --open-firewall cannot open it.
func (p *provisioner) skipFirewall(h *host) error {
	switch f := h.facts.firewall; {
	case f == "":
		p.printf(h, "found no firewall to configure")
	case f == prepared || p.openFirewall == nil:
		p.printf(h, "warning: the firewall is left unchanged, because it is not ufw, firewalld or iptables-persistent")
	default:
		return fmt.Errorf("the host's %s rules reject new connections, but --open-firewall can configure only ufw, firewalld and iptables-persistent: "+
			"open the ports as the installation guide describes under Firewall, and omit the option", f)
	}
	return nil
}

// portOf returns the port of HOST:PORT, or the fallback if addr has none.
func portOf(addr string, fallback uint32) uint32 {
	_, err := netip.ParseAddr(addr)
	i := strings.LastIndex(addr, ":")
	if n, _ := strconv.ParseUint(addr[i+1:], 10, 16); err != nil && i >= 0 && n > 0 {
		return uint32(n)
	}
	return fallback
}

// parseAddrs returns the distinct IP addresses among the words, and ignores the other words.
func parseAddrs(words ...string) (addrs []netip.Addr) {
	for _, word := range words {
		// Drop the zone, which is arbitrary text.
		if a, err := netip.ParseAddr(word); err == nil && !a.IsUnspecified() && !a.IsLoopback() {
			addrs = append(addrs, a.Unmap().WithZone(""))
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}
