package swarm

import (
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func (s *settings) addTrustedProxyFlag(fs *pflag.FlagSet) {
	const usage = `address or CIDR of a load balancer or CDN whose forwarding headers and PROXY protocol identify the clients of routes; ` +
		`replaces the previous list, "" for none`
	var all []string
	flags.Repeatable(flags.Var(fs, "trusted-proxy", "", usage, flags.Kind[[]string]{Name: "cidr", Parse: parsePrefixes}, func(more []string) {
		all = slices.Compact(slices.Sorted(slices.Values(append(all, more...))))
		*s = append(*s, func(c *clusterpb.ClusterSpec) { c.TrustedProxies = all })
	}))
}

// parsePrefixes parses addresses and prefixes. White space separates them too, because CDNs publish one on each line.
func parsePrefixes(list string) (prefixes []string, err error) {
	for s := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == '\ufeff' || unicode.IsSpace(r) }) {
		if a, err := netip.ParseAddr(s); err == nil {
			s = netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()).String()
		}
		p, err := flags.Subnet.Parse(s)
		if err != nil {
			return nil, err
		}
		prefixes = append(prefixes, p.String())
	}
	return prefixes, nil
}
