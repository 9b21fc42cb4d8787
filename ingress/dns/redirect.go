package dns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/mdlayher/netlink/nlenc"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/kube/kubename"
)

// redirectTable is the nftables table in each task's network namespace. It redirects queries for 127.0.0.11:53 to our
// listening port, and restores port 53 on responses. It rewrites ports statelessly, so it does not enable connection
// tracking for the task's other packets.
//
// Without the table, the resolver would have to bind port 53. Most DNS servers bind port 53 on all addresses, so they
// could then not run as tasks.
const redirectTable = "muster_dns"

// redirection maps the port that clients use to the port that is bound, on one loopback address.
type redirection struct {
	protocol      byte
	addr          netip.Addr
	public, bound uint16
}

// redirections returns the entries of the table. The daemon's relay to the Kubernetes API has the same problem with port
// 443, and a second table would delay the start of each pod.
func redirections() []redirection {
	return []redirection{
		{unix.IPPROTO_UDP, Address, queryPort, listenPort},
		{unix.IPPROTO_TCP, Address, queryPort, listenPort},
		{unix.IPPROTO_TCP, netip.MustParseAddr(kubename.APIAddress), kubename.APIPort, kubename.RelayPort},
	}
}

// loopback is the index of the loopback device of each network namespace.
const loopback = 1

// redirect creates the table in the network namespace of the calling thread, if it is missing. The
// table remains after the resolver exits.
func redirect() error {
	exists, err := hasRedirectTable()
	if exists || err != nil {
		return err
	}
	// Fall back to NAT on EPERM. Newer kernels do not let rules modify packets in a network namespace owned by a user
	// namespace.
	if err = createTable(redirectByRewriting); errors.Is(err, unix.EPERM) {
		err = createTable(redirectByNAT)
	}
	if err != nil {
		return fmt.Errorf("redirect port %d with nftables: %w", queryPort, err)
	}
	return nil
}

func createTable(fill func(*nftables.Conn, *nftables.Table)) error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	fill(c, c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: redirectTable}))
	return c.Flush()
}

// Offsets of the addresses in the IPv4 header.
const sourceOffset, destinationOffset = 12, 16

// redirectByNAT redirects as Docker does, at the cost of tracking the task's connections.
func redirectByNAT(c *nftables.Conn, t *nftables.Table) {
	queries := c.AddChain(&nftables.Chain{
		Table: t, Name: "asked", Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityNATDest,
	})
	for _, r := range redirections() {
		c.AddRule(&nftables.Rule{Table: t, Chain: queries, Exprs: append(r.matchPort(destinationOffset, 2, r.public),
			&expr.Immediate{Register: 1, Data: binary.BigEndian.AppendUint16(nil, r.bound)},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegProtoMin: 1},
		)})
	}
}

// redirectByRewriting redirects without any state.
func redirectByRewriting(c *nftables.Conn, t *nftables.Table) {
	// If the task uses connection tracking, conntrack sees port 53 in both directions. A query is tracked on
	// output, before it is rewritten, and is not tracked again on input. A response is rewritten before
	// conntrack sees it.
	queries := c.AddChain(&nftables.Chain{
		Table: t, Name: "asked", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRaw,
	})
	replies := c.AddChain(&nftables.Chain{
		Table: t, Name: "answered", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityRaw,
	})
	for _, r := range redirections() {
		onLoopback := []expr.Any{
			&expr.Meta{Key: expr.MetaKeyIIF, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.NativeEndian.PutUint32(loopback)},
		}
		c.AddRule(&nftables.Rule{Table: t, Chain: queries, Exprs: append(onLoopback, r.rewrite(destinationOffset, 2, r.public, r.bound)...)})
		c.AddRule(&nftables.Rule{Table: t, Chain: replies, Exprs: r.rewrite(sourceOffset, 0, r.bound, r.public)})
	}
}

// hasRedirectTable reports whether the table exists. It bypasses the nftables library, which takes 0.4 ms instead of
// 25 µs. The difference matters because a restarted resolver checks every task on the node.
func hasRedirectTable() (bool, error) {
	fail := func(err error) (bool, error) {
		return false, fmt.Errorf("look up nftables table %s: %w", redirectTable, err)
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return fail(err)
	}
	defer func() { _ = unix.Close(fd) }()
	name, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_TABLE_NAME, Data: nlenc.Bytes(redirectTable)}})
	if err != nil {
		return fail(err)
	}
	request := netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETTABLE, Flags: netlink.Request},
		Data:   append([]byte{unix.AF_INET, unix.NFNETLINK_V0, 0, 0}, name...),
	}
	request.Header.Length = uint32(unix.SizeofNlMsghdr + len(request.Data))
	raw, err := request.MarshalBinary()
	if err != nil {
		return fail(err)
	}
	if err := unix.Sendto(fd, raw, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fail(err)
	}
	buf := make([]byte, os.Getpagesize())
	n, _, err := unix.Recvfrom(fd, buf, 0)
	if err != nil || n < unix.SizeofNlMsghdr+4 {
		return fail(errors.Join(err, io.ErrUnexpectedEOF))
	}
	if binary.NativeEndian.Uint16(buf[4:]) != unix.NLMSG_ERROR {
		return true, nil
	}
	if errno := unix.Errno(-int32(binary.NativeEndian.Uint32(buf[unix.SizeofNlMsghdr:]))); errno != unix.ENOENT {
		return fail(errno)
	}
	return false, nil
}

// rewrite changes a port number in packets from or to r's address. addr is the offset of
// that address in the network header, and port is the offset of the port number in the transport
// header.
func (r redirection) rewrite(addr, port uint32, from, to uint16) []expr.Any {
	checksum := uint32(6) // offset of the UDP checksum
	if r.protocol == unix.IPPROTO_TCP {
		checksum = 16
	}
	return append(r.matchPort(addr, port, from),
		&expr.Immediate{Register: 1, Data: binary.BigEndian.AppendUint16(nil, to)},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: port, Len: 2,
			CsumType: expr.CsumTypeInet, CsumOffset: checksum,
		},
	)
}

// matchPort matches packets with r's address and the given port number. addr and port
// are offsets, as in rewrite.
func (r redirection) matchPort(addr, port uint32, number uint16) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: addr, Len: 4},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: r.addr.AsSlice()},
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{r.protocol}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: port, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, number)},
	}
}
