// Package hostfw reads the rules of third-party firewalls, from nftables and from iptables-legacy, and
// builds the commands that make them allow muster's traffic. It edits only the rules of Docker's firewall.
package hostfw

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
)

// Hook is a netfilter hook.
type Hook uint32

// The hooks that Read examines (linux/netfilter.h).
const (
	Prerouting Hook = iota
	Input
	Forward
)

// Manager is the program that maintains a chain. Use that program's commands to change the chain.
type Manager string

// The recognized managers.
const (
	UFW       Manager = "ufw"
	Firewalld Manager = "firewalld"
	Docker    Manager = "Docker"
	Iptables  Manager = "iptables"
	Nft       Manager = "nft"
)

// Chain is a third-party base chain that may drop packets.
type Chain struct {
	Family      nftables.TableFamily // ip, ip6 or inet
	Table, Name string
	// Legacy is set for a chain of iptables-legacy.
	Legacy   bool
	Hook     Hook
	Priority int32
	// Drops is set if the chain drops the packets that no rule accepts.
	Drops bool
	// dropPolicy is set if the chain's policy does that, rather than a rule.
	dropPolicy bool
	Manager    Manager
	// savedIn is the file from which the host restores the chain at boot, if it is a known file of iptables.
	savedIn string
	// hasDocker is set for the FORWARD chain of a table with Docker's chains, whichever program manages it.
	hasDocker bool
	// IsNAT is set for a chain that translates addresses. It can divert packets, but is not suspected of dropping them.
	IsNAT bool
}

// Ruleset is a snapshot of the third-party firewalls.
type Ruleset struct {
	Chains []Chain
	// Digest changes with the rules of the chains' tables, but not with their counters.
	Digest [sha256.Size]byte
}

// Sees reports whether packets of the address family traverse the chain.
func (c Chain) Sees(v6 bool) bool {
	return c.Family == nftables.TableFamilyINet || v6 == (c.Family == nftables.TableFamilyIPv6)
}

// String returns the chain's name. If a firewall front end manages the chain, the name includes the front end.
func (c Chain) String() string {
	name := fmt.Sprintf("nftables chain %s of table %s %s", c.Name, c.familyName(), c.Table)
	if c.Legacy {
		name = fmt.Sprintf("%s chain %s of table %s", c.iptables(), c.Name, c.Table)
	}
	if c.Manager != Iptables && c.Manager != Nft && string(c.Manager) != c.Table {
		name += " (" + string(c.Manager) + ")"
	}
	return name
}

func (c Chain) familyName() string {
	return map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6", nftables.TableFamilyINet: "inet"}[c.Family]
}

// identify records the programs that use a base chain. The has callback reports whether the chain's table contains a
// chain with the given name.
func (c *Chain) identify(has func(chain string) bool) {
	c.Manager = managerOf(*c, has)
	c.hasDocker = c.Manager != Nft && c.Hook == Forward && has(dockerUser)
}

func managerOf(c Chain, has func(chain string) bool) Manager {
	switch {
	case c.Table == "firewalld" || has("FORWARD_ZONES"): // firewalld with its nftables or iptables backend
		return Firewalld
	// iptables-nft uses the table and chain names of iptables, so any other chain is a native nftables chain.
	case c.Family == nftables.TableFamilyINet || !slices.Contains([]string{"filter", "mangle", "raw", "security"}, c.Table) || c.Name != strings.ToUpper(c.Name):
		return Nft
	// Check for the user chains, because ufw's other chains remain after ufw is disabled. If both ufw and Docker are
	// present, ufw is preferred, because ufw's rules survive a reboot.
	case has("ufw-user-forward") || has("ufw6-user-forward"):
		return UFW
	case has(dockerUser) && c.Hook == Forward:
		return Docker
	}
	return Iptables
}
