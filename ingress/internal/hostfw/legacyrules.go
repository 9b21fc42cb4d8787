package hostfw

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// The layout of struct xt_entry_match and struct xt_entry_target, in bytes, and the verdicts of the standard target.
const (
	extensionName, extensionRevision, extensionInfo = 2, 31, 32

	verdictReturn = -5
)

// legacyTable is the entries of a table of iptables-legacy. The kernel has validated their offsets. A chain's name is
// the offset of its first entry.
type legacyTable struct {
	legacyFamily
	entries []byte
}

// loadLegacy returns the program of a chain's table, and the chain's name in it.
func loadLegacy(c Chain) (run program, start string, err error) {
	families := legacyFamilies()
	f := families[slices.IndexFunc(families, func(f legacyFamily) bool { return f.family == c.Family })]
	info, entries, err := f.read(c.Table)
	if err != nil {
		return nil, "", fmt.Errorf("read table %s of iptables-legacy: %w", c.Table, err)
	}
	first := binary.NativeEndian.Uint32(info[infoHookEntry+4*c.Hook:])
	return legacyTable{f, entries}.run, strconv.Itoa(int(first)), nil
}

// run does not stop at the end of the chain, because the last entry of each chain has an unconditional verdict.
func (t legacyTable) run(chain string, p SYN) iter.Seq[branch] {
	return func(yield func(branch) bool) {
		at, _ := strconv.Atoi(chain) // this package has formatted it
		for at < len(t.entries) {
			b := t.verdict(at)
			b.when = t.matches(t.entries[at:], p)
			if !yield(b) {
				return
			}
			at = t.after(at)
		}
	}
}

// after returns the offset of the next entry.
func (t legacyTable) after(at int) int { return at + int(uint16At(t.entries, at+t.next)) }

// verdict returns the effect of an entry.
func (t legacyTable) verdict(at int) branch {
	entry := t.entries[at:]
	target := entry[uint16At(entry, t.target):]
	if name := unix.ByteSliceToString(target[extensionName:extensionRevision]); name != "" {
		return branch{action: xtTarget(name)}
	}
	switch code := int(int32(binary.NativeEndian.Uint32(target[targetVerdict:]))); {
	case code == verdictDrop:
		return branch{action: actDrop}
	case code == verdictReturn:
		return branch{action: actReturn}
	case code < 0:
		return branch{action: actAccept}
	case code == t.after(at): // a rule without a target
		return branch{}
	case entry[t.flags]&t.gotoFlag != 0:
		return branch{action: actGoto, chain: strconv.Itoa(code)}
	default:
		return branch{action: actJump, chain: strconv.Itoa(code)}
	}
}

// matches evaluates an entry's struct ipt_ip or ip6t_ip6, and its match extensions.
func (t legacyTable) matches(entry []byte, p SYN) certainty {
	const invertDevice, invertDestination, invertProtocol = 0x01, 0x10, 0x40
	isInverted := func(bit byte) bool { return entry[t.flags+1]&bit != 0 }
	n := t.addrLen
	destination, sourceMask, destinationMask := entry[n:], entry[2*n:3*n], entry[3*n:]
	device, deviceMask, protocol := entry[4*n:], entry[4*n+2*unix.IFNAMSIZ:], uint16At(entry, 4*n+4*unix.IFNAMSIZ)
	result := min(
		equalMasked(p.To.Addr().AsSlice(), destination, destinationMask).negatedIf(isInverted(invertDestination)),
		equalMasked(paddedName(p.Device), device, deviceMask).negatedIf(isInverted(invertDevice)),
		certain(protocol == 0 || protocol == unix.IPPROTO_TCP).negatedIf(isInverted(invertProtocol)))
	if slices.Max(sourceMask) != 0 || entry[t.flags]&t.fragmentFlag != 0 {
		result = min(result, sometimes)
	}
	for m := entry[t.counters+countersLen : uint16At(entry, t.target)]; len(m) > 0; m = m[uint16At(m, 0):] {
		name := unix.ByteSliceToString(m[extensionName:extensionRevision])
		result = min(result, xtMatch(name, uint32(m[extensionRevision]), m[extensionInfo:uint16At(m, 0)], p))
	}
	return result
}

// dropsAll reports whether one of the entries from first to last drops or rejects every packet that reaches it.
func (t legacyTable) dropsAll(first, last int) bool {
	for at := first; at <= last; at = t.after(at) {
		entry := t.entries[at:]
		matches := entry[t.counters+countersLen : uint16At(entry, t.target)]
		if len(matches) > 0 && unix.ByteSliceToString(matches[extensionName:extensionRevision]) == "comment" {
			matches = matches[uint16At(matches, 0):]
		}
		isUnconditional := len(matches) == 0 && slices.Max(entry[:t.flags]) == 0
		if isUnconditional && t.verdict(at).action == actDrop {
			return true
		}
	}
	return false
}

// equalMasked compares value with the start of other, in the bits of mask.
func equalMasked(value, other, mask []byte) certainty {
	for i := range value {
		if (value[i]^other[i])&mask[i] != 0 {
			return never
		}
	}
	return always
}
