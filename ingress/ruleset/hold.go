package ruleset

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// HoldQueue is the number of the netfilter queue in which packets wait for an endpoint.
const HoldQueue = 4789

var errNoQueue = errors.New("the kernel has neither nft_queue nor xt_NFQUEUE")

// HoldPort is like PutLimitedPort for a port without endpoints, but new connections wait in
// HoldQueue. Connections from clients that are not allowed are still rejected.
func HoldPort(t *Table, proto byte, published uint16, at netip.Prefix, clients []netip.Prefix) {
	const chain = "l_hold"
	if f := familyOf(t.Family); t.Chains[chain] == nil {
		t.Chains[chain] = &Chain{Rules: append(limit(f), hold(f)...)}
	}
	key := portKey(proto, published)
	t.put(Ports, key, chain)
	t.putLimits(key, at, clients)
}

// HoldVirtual is like PutVirtual for a service without endpoints, but new connections wait in
// HoldQueue.
func HoldVirtual(t *Table, virtual netip.Addr) {
	const chain = "v_hold"
	if f := familyOf(t.Family); t.Chains[chain] == nil {
		t.Chains[chain] = &Chain{Rules: append([]Rule{rejectOtherNetworks(f)}, hold(f)...)}
	}
	t.put(Virtual, string(virtual.AsSlice()), chain)
}

// hold queues a packet. If no process reads the queue, the kernel drops the packet and the client retransmits it. On a
// kernel without queue support, the following rules reject the packet.
func hold(f family) []Rule {
	return append([]Rule{rule(f.nft, "queue until an endpoint is ready", []expr.Any{&expr.Queue{Num: HoldQueue}})}, rejectNoEndpoint(f)...)
}

// supportedExprs returns a rule's expressions in a form that this kernel accepts. The rule keeps its tag.
func supportedExprs(r Rule) ([]expr.Any, error) {
	if !usesQueue(r) {
		return r.Exprs, nil
	}
	queue, err := queueExpr()
	if errors.Is(err, errNoQueue) {
		return counter(), nil // do not fail the whole table; CheckQueue reports the error
	}
	return []expr.Any{queue}, err
}

// isSubstitute reports whether supportedExprs can have written the rule have in place of want. It does not probe which
// substitute this kernel needs, because that takes a transaction, and [Diff] is pure.
func isSubstitute(have, want Rule) bool {
	return usesQueue(want) && (have.outline == "rule target(NFQUEUE)" || have.outline == "rule counter")
}

func usesQueue(r Rule) bool {
	return slices.ContainsFunc(r.Exprs, func(e expr.Any) bool { _, ok := e.(*expr.Queue); return ok })
}

// CheckQueue returns an error if the kernel cannot queue packets.
func CheckQueue() error {
	_, err := queueExpr()
	return err
}

// queueExpr probes which queue expression the kernel supports: the native nftables expression or the iptables target.
// Some virtual machine kernels have only the iptables target.
func queueExpr() (e expr.Any, err error) {
	info := make(xt.Unknown, 8) // struct xt_NFQ_info, aligned
	binary.NativeEndian.PutUint16(info, HoldQueue)
	for _, e = range []expr.Any{&expr.Queue{Num: HoldQueue}, &expr.Target{Name: "NFQUEUE", Info: &info}} {
		if err = probeExpr(e); !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EOPNOTSUPP) {
			return e, err
		}
	}
	return nil, errNoQueue
}

// probeExpr validates an expression in the kernel, using a table that the same transaction deletes.
func probeExpr(e expr.Any) error {
	c, err := open()
	if err != nil {
		return err
	}
	defer c.CloseLasting() //nolint:errcheck // nothing is buffered
	t := c.AddTable(&nftables.Table{Name: Mesh + "_probe", Family: nftables.TableFamilyIPv4})
	c.AddRule(&nftables.Rule{Table: t, Chain: c.AddChain(&nftables.Chain{Name: "probe", Table: t}), Exprs: []expr.Any{e}})
	c.DelTable(t)
	return c.Flush()
}
