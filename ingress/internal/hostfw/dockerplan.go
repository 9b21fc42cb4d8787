package hostfw

import (
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// dockerUser is the chain that Docker evaluates first and never flushes.
const dockerUser = "DOCKER-USER"

var (
	// dockerBridgeRule matches the rules that Docker has for each ordinary and internal network.
	dockerBridgeRule = lazyregexp.New(`^-A (?:\S+ -o ([\w.-]+) -j DOCKER|DOCKER-(?:ISOLATION-STAGE-1|INTERNAL) ! -[si] \S+ -o ([\w.-]+) -j DROP)$`)
	// conditionalReturn matches the rules with which the administrator leaves some packets to Docker.
	conditionalReturn = lazyregexp.New(`^-A DOCKER-USER .+ -j RETURN$`)
	// skippable matches the rules that cannot restrict muster's traffic.
	skippable = lazyregexp.New(` -j (?:ACCEPT|DOCKER\S*|MUSTER-\S+)$`)
)

// needsLateJump reports whether a rule needs the exemption at the end of FORWARD. A conditional return would skip an
// exemption in DOCKER-USER, and such an exemption would skip a restriction in FORWARD or in a chain that it calls.
func needsLateJump(rule string) bool {
	return conditionalReturn().MatchString(rule) || strings.HasPrefix(rule, "-A FORWARD ") && !skippable().MatchString(rule)
}

// planExemption returns the input of iptables-restore that brings a chain and the jump to it up to date. listing is the
// filter table as printed by iptables --list-rules. bridges are Docker's devices, in addition to those in the listing.
func planExemption(listing []string, chain string, devices, bridges []string) (edits []string) {
	jump := "-j " + chain
	for _, parent := range []string{dockerUser, "FORWARD"} {
		for _, rule := range rulesOf(listing, parent) {
			if rule == jump {
				edits = append(edits, "-D "+parent+" "+jump)
			}
		}
	}
	if len(devices) == 0 || !slices.Contains(listing, "-P FORWARD DROP") {
		if !slices.Contains(listing, "-N "+chain) {
			return nil
		}
		return append(edits, "-F "+chain, "-X "+chain)
	}
	parent := dockerUser
	if slices.ContainsFunc(listing, needsLateJump) {
		parent = "FORWARD"
	}
	// The jump must follow all rules of the administrator. Older versions of Docker end their chain with a return.
	before := rulesOf(listing, parent)
	if end := slices.Index(before, "-j RETURN"); end >= 0 {
		before = before[:end]
	}
	at := slices.Index(before, jump)
	isLast := at >= 0 && !slices.ContainsFunc(before[at:], func(rule string) bool { return !strings.HasPrefix(rule, "-j MUSTER-") })
	rules := exemptionRules(listing, devices, bridges)
	if isLast && len(edits) == 1 && slices.Equal(rules, rulesOf(listing, chain)) {
		return nil
	}
	edits = slices.Insert(edits, 0, ":"+chain+" - [0:0]") // creates or flushes
	for _, rule := range rules {
		edits = append(edits, "-A "+chain+" "+rule)
	}
	before = slices.DeleteFunc(before, func(rule string) bool { return rule == jump })
	return append(edits, fmt.Sprintf("-I %s %d %s", parent, len(before)+1, jump))
}

// exemptionRules accepts the traffic of the devices, but leaves the traffic of Docker's bridges to Docker's rules.
func exemptionRules(listing, devices, bridges []string) (rules []string) {
	bridges = slices.Clone(bridges)
	for _, line := range listing {
		if m := dockerBridgeRule().FindStringSubmatch(line); m != nil {
			bridges = append(bridges, m[1]+m[2])
		}
	}
	slices.Sort(bridges)
	for _, b := range slices.Compact(bridges) {
		rules = append(rules, "-i "+b+" -j RETURN", "-o "+b+" -j RETURN")
	}
	for _, d := range devices {
		rules = append(rules, "-i "+d+" -j ACCEPT", "-o "+d+" -j ACCEPT")
	}
	return rules
}

func rulesOf(listing []string, chain string) (rules []string) {
	for _, line := range listing {
		if rule, ok := strings.CutPrefix(line, "-A "+chain+" "); ok {
			rules = append(rules, rule)
		}
	}
	return rules
}
