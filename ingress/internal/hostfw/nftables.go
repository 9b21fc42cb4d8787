package hostfw

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
	"github.com/muster/muster/ingress/ruleset"
)

// readNftables returns the chains of nftables, and writes the rules of their tables to digest.
func readNftables(hooks []Hook, digest io.Writer) (found []Chain, err error) {
	conn := new(nftables.Conn)
	all, err := conn.ListChains()
	if err != nil {
		return nil, fmt.Errorf("list nftables chains: %w", err)
	}
	rules := make(map[nftables.Table]map[string]int) // rule counts by table and chain
	for _, nc := range all {
		if !isForeignBaseChain(nc) || !slices.Contains(hooks, Hook(*nc.Hooknum)) {
			continue
		}
		if rules[*nc.Table] == nil {
			if rules[*nc.Table], err = readRules(nc.Table, digest); err != nil {
				return nil, fmt.Errorf("list the rules of nftables table %s: %w", nc.Table.Name, err)
			}
			digestDeviceSets(conn, nc.Table, digest)
		}
		c := Chain{Family: nc.Table.Family, Table: nc.Table.Name, Name: nc.Name, Hook: Hook(*nc.Hooknum), Priority: int32(*nc.Priority)}
		c.IsNAT = nc.Type == nftables.ChainTypeNAT
		c.dropPolicy = nc.Policy != nil && *nc.Policy == nftables.ChainPolicyDrop
		c.identify(func(name string) bool {
			return slices.ContainsFunc(all, func(other *nftables.Chain) bool { return *other.Table == *nc.Table && other.Name == name })
		})
		if rules[*nc.Table][nc.Name] > 0 || c.dropPolicy {
			found = append(found, c)
		}
	}
	return found, markDroppers(found)
}

func isForeignBaseChain(c *nftables.Chain) bool {
	families := []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6, nftables.TableFamilyINet}
	isOurs := c.Table.Name == ruleset.Mesh || strings.HasPrefix(c.Table.Name, ruleset.Mesh+"_")
	return !isOurs && c.Hooknum != nil && c.Priority != nil && slices.Contains(families, c.Table.Family)
}

// markDroppers sets Drops. Each query lists all chains, so markDroppers makes only one query per hook.
func markDroppers(chains []Chain) (err error) {
	droppers := make(map[Hook][]ruleset.Dropper)
	for i, c := range chains {
		if _, queried := droppers[c.Hook]; !queried {
			if droppers[c.Hook], err = ruleset.Droppers(new(nftables.ChainHook(c.Hook))); err != nil {
				return err
			}
		}
		chains[i].Drops = slices.Contains(droppers[c.Hook], ruleset.Dropper{Family: c.Family, Table: c.Table, Chain: c.Name})
	}
	return nil
}

// readRules writes a table's rules to digest, and counts them by chain. It reads the raw messages, because the
// library cannot decode every expression.
func readRules(t *nftables.Table, digest io.Writer) (map[string]int, error) {
	conn, err := dump.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	filter, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_RULE_TABLE, Data: []byte(t.Name + "\x00")}})
	if err != nil {
		return nil, err
	}
	header, counts := []byte{byte(t.Family), unix.NFNETLINK_V0, 0, 0}, make(map[string]int)
	// Accept an interrupted dump. At worst it changes the digest, which causes one unnecessary firewall probe.
	_, err = conn.Each(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETRULE, slices.Concat(header, filter), func(_ uint16, data []byte) {
		for a, rest, more := dump.Next(data[min(len(header), len(data)):]); more; a, rest, more = dump.Next(rest) {
			switch a.Kind {
			case unix.NFTA_RULE_CHAIN:
				counts[string(bytes.TrimRight(a.Data, "\x00"))]++
				_, _ = digest.Write(a.Data)
			case unix.NFTA_RULE_EXPRESSIONS:
				digestExpressions(a.Data, digest)
			}
		}
	})
	return counts, err
}

// digestExpressions writes the expressions to digest, except those that change with every packet.
func digestExpressions(list []byte, digest io.Writer) {
	for e, rest, more := dump.Next(list); more; e, rest, more = dump.Next(rest) {
		name, _, _ := dump.Next(e.Data) // NFTA_EXPR_NAME
		if !slices.Contains([]string{"counter\x00", "quota\x00", "last\x00"}, string(name.Data)) {
			_, _ = digest.Write(e.Data)
		}
	}
}

// digestDeviceSets writes the table's sets of device names to digest. It omits sets of addresses, because tools such as
// fail2ban change them constantly. It also omits the sets that the library cannot decode.
func digestDeviceSets(conn *nftables.Conn, t *nftables.Table, digest io.Writer) {
	sets, _ := conn.GetSets(t)
	for _, s := range sets {
		if s.KeyType.Name != nftables.TypeIFName.Name {
			continue
		}
		elements, _ := conn.GetSetElements(s)
		var keys []string
		for _, e := range elements {
			keys = append(keys, string(e.Key))
		}
		slices.Sort(keys)
		fmt.Fprint(digest, s.Name, keys)
	}
}
