package ruleset

import (
	"encoding/binary"
	"slices"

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
	for _, direction := range [][]expr.Any{n.fromNodes(), n.toNodes()} {
		rules = append(rules, rule(f.nft, "clamp MSS to path MTU", l4proto(unix.IPPROTO_TCP), direction, []expr.Any{
			&expr.Immediate{Register: reg(0), Data: binary.BigEndian.AppendUint16(nil, n.MSS6)},
			lowerMSS(),
		}))
	}
	return rules
}

// clampOutbound limits the segments that external hosts send to tasks. The tasks' MTU follows the device of the data
// path, but another device with a smaller MTU may lead to the internet.
func clampOutbound(f family, n Names) (rules []Rule) {
	for _, from := range [][]expr.Any{iif(n.Tasks), n.fromNodes()} {
		rules = append(rules, clampToRoute(f, slices.Concat(from, n.notToNodes(), oifNot(n.Tasks))))
	}
	return rules
}

// clampToRoute lowers the MSS in the matching SYN segments to fit the MTU of their route. The peer would otherwise send
// packets that are too large for the host's network, and many networks drop those without an ICMP error.
func clampToRoute(f family, which []expr.Any) Rule {
	return rule(f.nft, "clamp MSS to route MTU", tcpFlags(syn, syn), which, []expr.Any{
		&expr.Rt{Key: expr.RtTCPMSS, Register: reg(0)},
		&expr.Byteorder{Op: expr.ByteorderHton, SourceRegister: reg(0), DestRegister: reg(0), Len: 2, Size: 2},
		lowerMSS(),
	})
}

// lowerMSS writes the first register to the MSS option, unless the option is lower already.
func lowerMSS() expr.Any {
	const maxSegmentOption = 2
	return &expr.Exthdr{Op: expr.ExthdrOpTcpopt, Type: maxSegmentOption, Offset: 2, Len: 2, SourceRegister: reg(0)}
}
