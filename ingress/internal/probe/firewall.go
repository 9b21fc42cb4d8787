package probe

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/hostfw"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/wait"
)

// Forwarding detects third-party firewalls that drop forwarded traffic. A probe creates devices, and each new device
// adds log entries from udev, network managers and the kernel. A probe's result is therefore reused until the firewalls
// or the paths change. The zero value is ready to use.
type Forwarding struct {
	// Docker is repaired before each check, so that a check reports only what the daemon cannot fix.
	Docker hostfw.Exemption
	reader hostfw.Reader

	mu      sync.Mutex // held during a probe
	subject string     // the firewalls and paths of the last probe
	losses  []loss
	result  error
	// A probe that could not be completed is repeated at retryAt, with a growing delay.
	retryAt time.Time
	delay   time.Duration
	closed  closedPorts

	routePorts routePorts
}

// Forget discards the last result, so that the next check sends packets.
func (f *Forwarding) Forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.subject = ""
}

// Drops reports whether the last complete probe has lost packets of an address family for the tasks of a TCP port, such
// as "8080/tcp". A port that is closed on purpose does not count.
func (f *Forwarding) Drops(port string, isIPv6 bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.losses, func(l loss) bool {
		isOnTheWay := l.name == port || l.name == clientsToTasks || l.name == nodesToTasks
		isSameKind := l.protocol == unix.IPPROTO_TCP && l.from.Is6() == isIPv6
		return isOnTheWay && isSameKind && !f.closed.isIntended[l.name]
	})
}

// Bridges reports the firewalls that drop the traffic of bridge networks, as a [*Finding]. If there are no bridges, it
// tests a temporary device that is named like a bridge.
func (f *Forwarding) Bridges(bridges []Bridge) error {
	return kernel.In("", func(k *kernel.Handle) error {
		return f.check(k, bridgeRig(), bridgePaths(bridges), bridges)
	})
}

// Firewall reports the firewalls that drop the traffic of tasks, as a [*Finding].
func (p Prober) Firewall() error {
	if p.MTU() == 0 {
		return nil // nothing is forwarded yet
	}
	return kernel.In(p.Netns, func(k *kernel.Handle) error {
		vni, port := uint32(p.VNI), uint16(desired.VXLANPort(p.Want, p.Port))
		paths := taskPaths(p.Want, vni, port, false)
		if p.hasIPv6(k) {
			paths = append(paths, taskPaths(p.Want, vni, port, true)...)
		}
		return p.Forwarding.check(k, taskRig(), append(paths, portPaths(p.Want)...), nil)
	})
}

func (p Prober) hasIPv6(k *kernel.Handle) bool { return k.IPv6 && p.MTU() >= reserved.MinMTU6 }

func (f *Forwarding) check(k *kernel.Handle, r rig, paths []path, bridges []Bridge) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.Docker.Repair() // the probe reports the consequence of a failure
	rules, err := f.reader.Read(hostfw.Prerouting, hostfw.Forward)
	f.closed.observe(rules)
	if err != nil {
		return err
	}
	if len(rules.Chains) == 0 {
		f.subject, f.losses = "", nil
		return nil
	}
	key := slices.Clone(rules.Digest[:])
	for _, p := range paths {
		key = fmt.Append(key, p.name, p.from.Is6())
	}
	subject := string(key)
	if subject == f.subject && (f.delay == 0 || time.Now().Before(f.retryAt)) {
		return f.result
	}
	trace := r.trace
	if r == bridgeRig() && len(bridges) == 0 {
		trace = r.traceExempted
	}
	losses, err := trace(k, paths, rules.Chains)
	if f.subject = subject; err != nil {
		f.delay = wait.Double(f.delay, time.Second, time.Hour)
		f.result, f.retryAt = fmt.Errorf("probe the firewall: %w", err), time.Now().Add(f.delay)
		return f.result
	}
	f.losses = losses
	general := slices.DeleteFunc(slices.Clone(losses), func(l loss) bool { return l.service != nil })
	if f.result = describeLosses(general, append(TaskDevices(), BridgeDevices(bridges)...)); f.result == nil {
		f.result = f.closed.describe(losses)
	}
	if slices.ContainsFunc(losses, loss.isUnexplained) { // its cause, such as a route, may end without a change of the rules
		f.delay = wait.Double(f.delay, time.Second, time.Minute)
		f.retryAt = time.Now().Add(f.delay)
	} else {
		f.delay = 0
	}
	if after, _ := f.reader.Read(hostfw.Prerouting, hostfw.Forward); after.Digest != rules.Digest {
		f.subject = "" // probe again next time: the ruleset may have been only partly loaded during this probe
	}
	return f.result
}

// traceExempted is like trace, with the exemption from Docker's policy that a new bridge would get.
func (r rig) traceExempted(k *kernel.Handle, paths []path, chains []hostfw.Chain) ([]loss, error) {
	var e hostfw.Exemption
	// Ignore failures. They would also affect a real bridge, and show up as losses.
	_ = e.Set(reserved.ProbeChain, []string{r.inner})
	defer func() { _ = e.Set(reserved.ProbeChain, nil) }()
	return r.trace(k, paths, chains)
}

// describeLosses returns a [*Finding], or nil if there are no losses.
func describeLosses(losses []loss, devices []string) error {
	if len(losses) == 0 {
		return nil
	}
	var chains, protocols, families, paths, commands []string
	for _, l := range losses {
		protocols = appendNew(protocols, map[byte]string{unix.IPPROTO_TCP: "TCP", unix.IPPROTO_UDP: "UDP"}[l.protocol])
		families = appendNew(families, map[bool]string{false: "IPv4", true: "IPv6"}[l.from.Is6()])
		paths = appendNew(paths, l.name)
		for _, c := range l.chains {
			chains, commands = appendNew(chains, c.String()), appendNew(commands, c.AllowDevices(devices))
		}
	}
	text := fmt.Sprintf("%s drops traffic that this node forwards: allow traffic %s (%s over %s)",
		strings.Join(chains, " or "), strings.Join(paths, ", "), strings.Join(protocols, " and "), strings.Join(families, " and "))
	return &Finding{Fault: ForwardDropped, Text: text, Commands: commands}
}

func appendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

// OpenPort returns the commands that make this node's firewalls accept traffic from a prefix to a port. It returns none
// if no firewall drops input by default, or if the rules cannot be read. protocol is "tcp" or "udp".
func OpenPort(firewalls *hostfw.Reader, netns string, from netip.Prefix, protocol string, port uint16) (commands []string) {
	_ = namespace.In(netns, func() error {
		rules, err := firewalls.Read(hostfw.Input)
		for _, c := range rules.Chains {
			if c.Drops && c.Sees(from.Addr().Is6()) {
				commands = appendNew(commands, c.AllowPort(from, protocol, port))
			}
		}
		return err
	})
	return commands
}
