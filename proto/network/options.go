package network

import (
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Option is what can be said of a network beside its subnets, "--opt NAME=VALUE":
// Docker calls it a driver option.
type Option struct {
	// Name is what specs have; it is Docker's, where Docker has the option.
	Name string
	// Short is what people may write instead of Name, "" for nothing.
	Short string
	// Does completes "the network …" in help: "encrypts what its tasks send".
	Does string
	// Values tells what is allowed, "a number from 1280 to 9000", and Valid whether a
	// value is. "--opt NAME" alone has the value "".
	Values string
	Valid  func(value string) bool
}

// options are all there are. To add one, add a line here, and read it where it counts:
// nodes are told a network's options with its subnets.
var options = []Option{ //nolint:gochecknoglobals // a constant
	{
		Name: mtu, Short: "mtu", Does: "has no packets of more bytes than that",
		Values: "a number of bytes from 1280 to 65535", Valid: func(value string) bool {
			n, err := strconv.ParseUint(value, 10, 16)
			return err == nil && n >= leastMTU
		},
	},
	{
		Name: Encrypted, Does: "has nodes encrypt what they send each other of it",
		Values: "true or false", Valid: isSwitch,
	},
	{
		Name: policy, Does: "lets nobody call a service that does not allow it (--allow-from)",
		Values: policyDeny, Valid: func(value string) bool { return value == policyDeny },
	},
	{
		Name: hostAccess, Does: "lets its tasks call all ports of their own node",
		Values: "true or false", Valid: isSwitch,
	},
}

const (
	mtu = "com.docker.network.driver.mtu"
	// leastMTU is what each link carries that IPv6 goes by (RFC 8200, 5).
	leastMTU = 1280

	policy     = "policy"
	policyDeny = "deny"

	hostAccess = "host-access"
)

// MTU returns the size of the largest packet in a network with these options, in
// bytes; 0 where they do not say.
func MTU(options map[string]string) uint32 {
	n, _ := strconv.ParseUint(options[mtu], 10, 16) // the state holds valid ones
	return uint32(n)
}

// Encrypted is the option by which a network is.
const Encrypted = "encrypted"

// IsEncrypted reports whether the spec asks for encryption. Where published ports are
// encrypted every network is, see Network.encrypted.
func IsEncrypted(n *clusterpb.NetworkSpec) bool { return isOn(n.GetOptions(), Encrypted) }

// HasHostAccess reports whether tasks in a network with these options may call all
// ports of their own node, and not only the published ones.
func HasHostAccess(options map[string]string) bool { return isOn(options, hostAccess) }

func isSwitch(value string) bool {
	_, ok := on(value)
	return ok
}

func isOn(options map[string]string, name string) bool {
	value, asked := options[name]
	is, _ := on(value)
	return asked && is
}

// on reads a switch; the option's name alone stands for true.
func on(value string) (is, ok bool) {
	if value == "" {
		return true, true
	}
	is, err := strconv.ParseBool(value)
	return is, err == nil
}

// Denies reports whether services in the network are called by those alone whom
// they allow.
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

// OptionNames names all options, as people write them; "none" when there is none.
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
