package network

import (
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Option is a network setting other than its subnets, "--opt NAME=VALUE". Docker calls it a driver
// option.
type Option struct {
	// Name is the name stored in specs. It is Docker's name if Docker has the option.
	Name string
	// Short is an alias for Name, or "".
	Short string
	// Does is the option's description in the help text. It completes the sentence "the network …".
	Does string
	// Values describes the allowed values, such as "a number from 1280 to 9000". Valid reports
	// whether a value is allowed. "--opt NAME" alone has the value "".
	Values string
	Valid  func(value string) bool
}

// options lists all options. To add an option, add an entry here, and read the option in the code that implements
// it. Nodes receive a network's options together with its subnets.
var options = []Option{ //nolint:gochecknoglobals // a constant
	{
		Name: mtu, Short: "mtu", Does: "limits packets to this many bytes",
		Values: "a number of bytes from 1280 to 65535", Valid: func(value string) bool {
			n, err := strconv.ParseUint(value, 10, 16)
			return err == nil && n >= minMTU
		},
	},
	{
		Name: Encrypted, Does: "encrypts its traffic between nodes",
		Values: "true or false", Valid: isBoolValue,
	},
	{
		Name: policy, Does: "rejects connections that a service does not allow (--allow-from)",
		Values: policyDeny, Valid: func(value string) bool { return value == policyDeny },
	},
	{
		Name: hostAccess, Does: "lets its tasks connect to any port of their own node",
		Values: "true or false", Valid: isBoolValue,
	},
}

const (
	mtu = "com.docker.network.driver.mtu"
	// minMTU is the minimum link MTU for IPv6 (RFC 8200, 5).
	minMTU = 1280

	policy     = "policy"
	policyDeny = "deny"

	hostAccess = "host-access"
)

// MTU returns the MTU that these options set, in bytes, or 0 if they set none.
func MTU(options map[string]string) uint32 {
	n, _ := strconv.ParseUint(options[mtu], 10, 16) // validated before it is stored
	return uint32(n)
}

// Encrypted is the option that enables encryption for a network.
const Encrypted = "encrypted"

// IsEncrypted reports whether the spec requests encryption. If the ingress network is encrypted, all networks
// are encrypted regardless of their specs. See Network.encrypted.
func IsEncrypted(n *clusterpb.NetworkSpec) bool { return isOn(n.GetOptions(), Encrypted) }

// HasHostAccess reports whether tasks in a network with these options may connect to all ports of their
// own node, not only to the published ones.
func HasHostAccess(options map[string]string) bool { return isOn(options, hostAccess) }

func isBoolValue(value string) bool {
	_, ok := on(value)
	return ok
}

func isOn(options map[string]string, name string) bool {
	value, isSet := options[name]
	is, _ := on(value)
	return isSet && is
}

// on parses a boolean option. An option without a value is true.
func on(value string) (is, ok bool) {
	if value == "" {
		return true, true
	}
	is, err := strconv.ParseBool(value)
	return is, err == nil
}

// Denies reports whether the network's policy is default-deny: services accept only the clients
// that they allow.
func Denies(n *clusterpb.NetworkSpec) bool { return n.GetOptions()[policy] == policyDeny }

// OptionNamed returns the option of that name, long or short.
func OptionNamed(name string) (o Option, known bool) {
	for _, o := range options {
		if name == o.Name || name == o.Short && name != "" {
			return o, true
		}
	}
	return Option{}, false
}

// OptionNames lists all options by their user-facing names, or returns "none".
func OptionNames() string {
	names := make([]string, 0, len(options))
	for _, o := range options {
		if o.Short != "" {
			names = append(names, o.Short)
		} else {
			names = append(names, o.Name)
		}
	}
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}
