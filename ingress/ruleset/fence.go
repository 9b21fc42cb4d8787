package ruleset

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	fenceTable = "muster_fence"
	leaseSet   = "lease"
	// metaTime is NFT_META_TIME_NS, the wall clock in nanoseconds.
	metaTime expr.MetaKey = 30
	// minTimeout is the longest kernel tick. Older kernels round a shorter timeout to 0, which never expires.
	minTimeout = 10 * time.Millisecond
)

// SetFence makes the kernel drop all packets after the given time, except those on the loopback device. It replaces an
// earlier deadline atomically. It operates in the network namespace of the calling thread, which must be a task's. See
// internal/volume/lease/DESIGN.md.
func SetFence(until time.Time) error {
	// Read the kernel's clock first, so that a pause after this call can only shorten the lease.
	var wall unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_REALTIME, &wall); err != nil {
		return fmt.Errorf("read the clock: %w", err)
	}
	left := min(time.Until(until), time.Until(until.Round(0))) // the monotonic clock stops while the host is suspended
	c, err := open()
	if err != nil {
		return err
	}
	defer func() { go c.CloseLasting() }() //nolint:errcheck // as in commit
	w := writer{c: c, t: c.AddTable(&nftables.Table{Name: fenceTable, Family: nftables.TableFamilyINet})}
	c.FlushTable(w.t)
	set := &nftables.Set{Table: w.t, Name: leaseSet, KeyType: nftables.TypeNFProto, HasTimeout: true}
	if err := c.AddSet(set, nil); err != nil {
		return fmt.Errorf("set %s: %w", leaseSet, err)
	}
	c.FlushSet(set)
	if left >= minTimeout {
		elements := []nftables.SetElement{{Key: []byte{unix.NFPROTO_IPV4}, Timeout: left}, {Key: []byte{unix.NFPROTO_IPV6}, Timeout: left}}
		if err := c.SetAddElements(set, elements); err != nil {
			return fmt.Errorf("add to set %s: %w", leaseSet, err)
		}
	}
	deadline := uint64(wall.Nano() + left.Nanoseconds())
	chains := map[string]*Chain{
		"input":  fenceChain(nftables.ChainHookInput, iif("lo"), deadline),
		"output": fenceChain(nftables.ChainHookOutput, oif("lo"), deadline),
	}
	if err := w.addChains(&Table{Chains: chains}, []string{"input", "output"}); err != nil {
		return err
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("program nftables table %s: %w", fenceTable, err)
	}
	return nil
}

func fenceChain(hook *nftables.ChainHook, loopback []expr.Any, deadline uint64) *Chain {
	const fam = nftables.TableFamilyINet
	leased := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: reg(0)}, in(leaseSet, false),
		&expr.Meta{Key: metaTime, Register: reg(0)},
		&expr.Byteorder{SourceRegister: reg(0), DestRegister: reg(0), Op: expr.ByteorderHton, Len: 8, Size: 8},
		match(expr.CmpOpLt, binary.BigEndian.AppendUint64(nil, deadline)),
	}
	return &Chain{Type: nftables.ChainTypeFilter, Hook: hook, Priority: nftables.ChainPriorityFilter, Rules: []Rule{
		rule(fam, "accept loopback", loopback, verdict(expr.VerdictAccept)),
		rule(fam, "accept during the volume's lease", leased, verdict(expr.VerdictAccept)),
		rule(fam, "drop after the lease", verdict(expr.VerdictDrop)),
	}}
}

// RemoveFence undoes SetFence. It changes nothing in a namespace without a fence.
func RemoveFence() error {
	id := ID{Family: nftables.TableFamilyINet, Name: fenceTable}
	if t, err := readRules(id); t == nil {
		return err
	}
	return Remove(id)
}
