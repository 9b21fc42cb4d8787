package hostfw

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/google/nftables"

	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/lazyregexp"
)

// transient is a shell comment that is appended to commands whose rules are not persistent.
const transient = "  # until the next reboot or reload"

// AllowDevices returns a shell command line that makes the chain accept the traffic from and to the devices. A trailing
// + in a name is a wildcard. Keep the commands equal to those in docs/guides/install.md.
func (c Chain) AllowDevices(devices []string) string {
	manager := c.Manager
	if manager == Firewalld && c.Hook == Prerouting {
		// Disable firewalld's reverse-path filter. Trusting the devices would not help, because the filter runs before
		// the rules of all zones.
		return "sed -i 's/^IPv6_rpfilter=.*/IPv6_rpfilter=no/' /etc/firewalld/firewalld.conf && firewall-cmd --reload"
	}
	var names []string
	for _, d := range devices {
		if wildcard, ok := strings.CutSuffix(d, "+"); ok && manager == Nft {
			d = wildcard + "*"
		}
		names = append(names, quote(d))
	}
	// Match the output device only in a forward chain, because that device is unknown before routing.
	directions := []string{"in"}
	if c.Hook == Forward {
		directions = append(directions, "out")
	}
	var rules []string
	for _, direction := range directions {
		switch manager {
		case Firewalld:
			return fmt.Sprintf("for d in %s %s; do firewall-cmd --permanent --zone=trusted --add-interface=$d; done; firewall-cmd --reload",
				strings.Join(names, " "), wireguard.Device)
		case UFW:
			rules = append(rules, "ufw route allow "+direction+" on $d")
		case Nft:
			rules = append(rules, fmt.Sprintf(`%s %cifname "\"$d\"" accept`, c.insert(), direction[0]))
		case Docker, Iptables:
			rules = append(rules, c.accept(fmt.Sprintf("-%c $d", direction[0])))
		}
	}
	return fmt.Sprintf("for d in %s; do %s; done%s", strings.Join(names, " "), strings.Join(rules, "; "), c.remark())
}

// AllowPort returns a shell command line that makes the chain accept traffic from a prefix to a port of the host.
// protocol is "tcp" or "udp".
func (c Chain) AllowPort(from netip.Prefix, protocol string, port uint16) string {
	family, header := "ipv4", "ip"
	if from.Addr().Is6() {
		family, header = "ipv6", "ip6"
	}
	switch c.Manager {
	case UFW:
		return fmt.Sprintf("ufw allow proto %s from %s to any port %d", protocol, from, port)
	case Firewalld:
		return fmt.Sprintf("firewall-cmd --permanent --add-rich-rule='rule family=%s source address=%s port port=%d protocol=%s accept' && firewall-cmd --reload",
			family, from, port, protocol)
	case Nft:
		return fmt.Sprintf("%s %s saddr %s %s dport %d accept%s", c.insert(), header, from, protocol, port, c.remark())
	case Docker, Iptables:
	}
	return c.accept(fmt.Sprintf("-s %s -p %s --dport %d", from, protocol, port)) + c.remark()
}

// AllowClients returns a shell command line that makes the chain accept all connections to a TCP port of the host.
func (c Chain) AllowClients(port uint16) string {
	switch c.Manager {
	case UFW:
		return fmt.Sprintf("ufw allow %d/tcp", port)
	case Firewalld:
		return fmt.Sprintf("firewall-cmd --permanent --add-port=%d/tcp && firewall-cmd --reload", port)
	case Nft:
		return fmt.Sprintf("%s tcp dport %d accept%s", c.insert(), port, c.remark())
	case Docker, Iptables:
	}
	return c.accept(fmt.Sprintf("-p tcp --dport %d", port)) + c.remark()
}

// accept returns the commands that add an iptables rule, also to the saved rules. They edit that file, because saving
// the running rules would include those of Docker and muster.
func (c Chain) accept(match string) string {
	command := c.insert() + " " + match + " -j ACCEPT"
	if c.savedIn == "" {
		return command
	}
	return fmt.Sprintf(`%s && sed -i --follow-symlinks "/^[*]filter/,/^COMMIT/s|^COMMIT|-I %s %s -j ACCEPT\n&|" %s`, command, c.Name, match, quote(c.savedIn))
}

// remark returns the comment that ends a command line for the chain, if any.
func (c Chain) remark() string {
	if c.savedIn != "" || c.Manager == UFW {
		return ""
	}
	return transient
}

// insert returns the start of a command that inserts a rule at the top of the chain.
func (c Chain) insert() string {
	switch {
	case c.Manager == Nft:
		return fmt.Sprintf("nft insert rule %s %s %s", c.familyName(), quote(c.Table), quote(c.Name))
	case c.Manager == Docker: // use DOCKER-USER, because Docker moves its own rules to the top of FORWARD
		return c.iptables() + " -I DOCKER-USER"
	case c.Table != "filter":
		return fmt.Sprintf("%s -t %s -I %s", c.iptables(), c.Table, quote(c.Name))
	}
	return c.iptables() + " -I " + quote(c.Name)
}

// iptables returns the binary for the chain. The name includes the backend (nft or legacy), because a plain "iptables"
// could use the wrong one.
func (c Chain) iptables() string {
	name, backend := "iptables", "-nft"
	if c.Family == nftables.TableFamilyIPv6 {
		name = "ip6tables"
	}
	if c.Legacy {
		backend = "-legacy"
	}
	return name + backend
}

var plainWord = lazyregexp.New(`^[\w.+-]+$`)

// quote returns a word that the shell does not interpret.
func quote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
