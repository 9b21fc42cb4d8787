package compose

import (
	"cmp"
	"strings"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
)

// setNetworkOptions reads the driver_opts of a network. An unknown option outside Docker's namespace may be a
// misspelled "encrypted", so ignoring the option would be unsafe. The option is kept in the spec, and validation
// then rejects it.
func setNetworkOptions(n *clusterpb.NetworkSpec, v value) {
	for _, option := range v.Get("driver_opts").Entries() {
		known, isKnown := network.OptionNamed(option.Key())
		if name, isDockers := strings.CutPrefix(option.Key(), "com.docker.network."); isDockers && !isKnown {
			setDockerOption(n, v, name, option)
		} else {
			put(&n.Options, cmp.Or(known.Name, option.Key()), option.Text())
		}
	}
}

// setDockerOption maps an option of Docker's network drivers. name is its key without the common prefix.
func setDockerOption(n *clusterpb.NetworkSpec, v value, name string, option value) {
	if strings.HasPrefix(name, "bridge.") && v.Get("driver").Text() == docker.DriverOverlay {
		option.Warnf("ignored: it does not apply to the overlay driver; remove it")
		return
	}
	requireDefault := func(isDefault bool, reason string) {
		if !isDefault {
			option.Errorf("not supported: %s", reason)
		}
	}
	switch name {
	case "enable_ipv4":
		if !v.Has(name) && !get(option, flags.Bool) {
			n.Ipv4 = new(false)
		}
	case "enable_ipv6":
		if !v.Has(name) {
			n.Ipv6 = get(option, flags.Bool)
		}
	case "bridge.enable_icc":
		if !get(option, flags.Bool) {
			put(&n.Options, "policy", "deny")
		}
	case "bridge.enable_ip_masquerade":
		requireDefault(n.GetInternal() || get(option, flags.Bool), `outbound traffic is always masqueraded; to block it, set "internal: true"`)
	case "bridge.host_binding_ipv4":
		requireDefault(option.Text() == "0.0.0.0", "the ports would be open on all addresses; write the address in each entry of ports")
	case "bridge.gateway_mode_ipv4", "bridge.gateway_mode_ipv6":
		requireDefault(n.GetInternal() || option.Text() == "nat", `tasks are always behind NAT; publish ports, or set "internal: true"`)
	case "bridge.inhibit_ipv4":
		requireDefault(n.GetInternal() || !get(option, flags.Bool), `tasks would have a gateway; remove it, or set "internal: true"`)
	default:
		option.Warnf("ignored: muster has no such network option; remove it")
	}
}
