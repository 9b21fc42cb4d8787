package provision

import (
	_ "embed"
	"fmt"
	"net/netip"
	"strings"
)

var (
	//go:embed iptables.sh
	iptablesFunctions string
	//go:embed iptables.awk
	iptablesPlanner string
)

// withIptables returns a script that can call the functions of iptables.sh.
func withIptables(script string) string {
	return "planner=" + quote(iptablesPlanner) + "\n" + iptablesFunctions + script
}

// iptablesDeviceRules admits the traffic of muster's devices, and the visitors of routes. Rules are spelled as
// iptables-save prints them, because the planner compares their text.
func iptablesDeviceRules(p ports) (rules []string) {
	for device := range strings.FieldsSeq(forwardedDevices) {
		rules = append(rules, "-A MUSTER-FORWARD -i "+device+" -j ACCEPT", "-A MUSTER-FORWARD -o "+device+" -j ACCEPT")
	}
	rules = append(rules,
		"-A MUSTER-INPUT -p tcp -m tcp --dport 80 -j ACCEPT",
		"-A MUSTER-INPUT -p tcp -m tcp --dport 443 -j ACCEPT",
		"-A MUSTER-INPUT -i mu0 -p tcp -m tcp --dport 443 -j ACCEPT") // for down nodes, if the previous rule is omitted
	return append(rules, iptablesPortRules("-i "+wireguardDevice, p)...)
}

func iptablesPeerRules(p ports, peers []netip.Addr) (rules []string) {
	for _, peer := range peers {
		rules = append(rules, iptablesPortRules("-s "+netip.PrefixFrom(peer, peer.BitLen()).String(), p)...)
	}
	return rules
}

func iptablesPortRules(source string, p ports) (rules []string) {
	for _, l := range p.lists() {
		rules = append(rules, fmt.Sprintf("-A MUSTER-INPUT %s -p %s -m multiport --dports %s -j ACCEPT", source, l.protocol, strings.Join(l.numbers, ",")))
	}
	return rules
}

// openIptables returns the command that adds rules, if there are any.
func openIptables(rules []string) []string {
	if len(rules) == 0 {
		return nil
	}
	return []string{withIptables("open_iptables " + quote(strings.Join(rules, "\n")))}
}
