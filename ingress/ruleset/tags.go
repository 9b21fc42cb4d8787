package ruleset

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// listRules returns the tags (comments) and outlines (expression summaries) of a table's rules, in order, by chain. It
// bypasses the library, because the library would also decode the expressions and would fail on unsupported ones.
func listRules(id ID) (map[string][]Rule, error) {
	rules, err := netlinkRequest(id.Family, unix.NFT_MSG_GETRULE, netlink.Request|netlink.Dump, func(e *netlink.AttributeEncoder) {
		e.String(unix.NFTA_RULE_TABLE, id.Name)
	})
	if err != nil {
		return nil, err
	}
	byChain := make(map[string][]Rule)
	for _, r := range rules {
		if len(r.Data) < headerLen {
			continue
		}
		attrs, err := netlink.NewAttributeDecoder(r.Data[headerLen:])
		if err != nil {
			return nil, err
		}
		var chain, tag string
		for attrs.Next() {
			switch attrs.Type() {
			case unix.NFTA_RULE_CHAIN:
				chain = attrs.String()
			case unix.NFTA_RULE_USERDATA:
				tag, _ = userdata.GetString(attrs.Bytes(), userdata.TypeComment)
			}
		}
		if err := attrs.Err(); err != nil {
			return nil, err
		}
		outline := outlineOf(items(attr(r.Data[headerLen:], unix.NFTA_RULE_EXPRESSIONS)))
		byChain[chain] = append(byChain[chain], Rule{Tag: tag, outline: outline})
	}
	return byChain, nil
}

// netlinkRequest sends one request and returns the responses.
func netlinkRequest(
	fam nftables.TableFamily, kind uint16, flags netlink.HeaderFlags, fill func(*netlink.AttributeEncoder),
) ([]netlink.Message, error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	defer c.Close()
	if err := bigBuffers(c); err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	request, err := message(fam, kind, flags, fill)
	if err != nil {
		return nil, err
	}
	return c.Execute(request)
}
