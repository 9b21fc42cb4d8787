package ruleset

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// clampMSS limits the segments of IPv6 connections between nodes to n.MSS6. "Packet too big" cannot do that, because
// senders ignore an MTU below 1280 bytes. The option exists only in SYN segments, and the kernel never raises it.
func clampMSS(f family, n Names) (rules []Rule) {
	if n.MSS6 == 0 || f.nft != nftables.TableFamilyIPv6 {
		return nil
	}
	const maxSegmentOption = 2
	for _, direction := range [][]expr.Any{n.fromNodes(), n.toNodes()} {
		rules = append(rules, rule(f.nft, "clamp MSS to path MTU", l4proto(unix.IPPROTO_TCP), direction, []expr.Any{
			&expr.Immediate{Register: reg(0), Data: binary.BigEndian.AppendUint16(nil, n.MSS6)},
			&expr.Exthdr{Op: expr.ExthdrOpTcpopt, Type: maxSegmentOption, Offset: 2, Len: 2, SourceRegister: reg(0)},
		}))
	}
	return rules
}
