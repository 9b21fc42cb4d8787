package hostfw

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// xtTarget returns the effect of a target extension of iptables. A target that passes the packet to other code may
// accept it.
func xtTarget(name string) action {
	switch name {
	case "REJECT":
		return actDrop
	case "NFQUEUE", "SYNPROXY", "TPROXY":
		return actAccept
	}
	return actContinue
}

// xtMatch evaluates a match extension of iptables, which both backends use. info is the structure of the extension's
// header in linux/netfilter/.
func xtMatch(name string, revision uint32, info []byte, p SYN) certainty {
	const tcpLen, multiportLen, stateLen, conntrackLen = 12, 48, 4, 152
	switch {
	case name == "comment":
		return always
	case name == "tcp" && len(info) >= tcpLen:
		return matchTCP(info, p)
	case name == "multiport" && revision == 1 && len(info) >= multiportLen:
		return matchMultiport(info, p)
	case name == "state" && len(info) >= stateLen && p.state != 0:
		return certain(binary.NativeEndian.Uint32(info)&p.state != 0)
	case name == "conntrack" && revision >= 2 && len(info) >= conntrackLen && p.state != 0:
		return matchConntrack(info, p)
	}
	return sometimes
}

func uint16At(b []byte, at int) uint16 { return binary.NativeEndian.Uint16(b[at:]) }

// matchTCP evaluates struct xt_tcp.
func matchTCP(info []byte, p SYN) certainty {
	const sourcePorts, destinationPorts, option, flagMask, flags, inversions = 0, 4, 8, 9, 10, 11
	const invertSource, invertDestination, invertFlags = 1, 2, 4
	isInverted := func(bit byte) bool { return info[inversions]&bit != 0 }
	inRange := uint16At(info, destinationPorts) <= p.To.Port() && p.To.Port() <= uint16At(info, destinationPorts+2)
	result := min(certain(inRange).negatedIf(isInverted(invertDestination)),
		certain(synFlag&info[flagMask] == info[flags]).negatedIf(isInverted(invertFlags)))
	anySource := uint16At(info, sourcePorts) == 0 && uint16At(info, sourcePorts+2) == 0xffff && !isInverted(invertSource)
	if !anySource || info[option] != 0 {
		return min(result, sometimes)
	}
	return result
}

// matchMultiport evaluates struct xt_multiport_v1.
func matchMultiport(info []byte, p SYN) certainty {
	const direction, count, ports, startsRange, invert = 0, 1, 2, 32, 47
	const destination, maxPorts = 1, 15
	if info[direction] != destination {
		return sometimes
	}
	isListed := false
	for i := 0; i < min(int(info[count]), maxPorts); i++ {
		first := uint16At(info, ports+2*i)
		if info[startsRange+i] != 0 {
			i++
		}
		isListed = isListed || first <= p.To.Port() && p.To.Port() <= uint16At(info, ports+2*i)
	}
	return certain(isListed).negatedIf(info[invert] != 0)
}

// matchConntrack evaluates struct xt_conntrack_mtinfo2, with which revision 3 starts too.
func matchConntrack(info []byte, p SYN) certainty {
	const tests, inversions, states = 146, 148, 150
	const testState, aliasOfState, untracked = 1, 1 << 13, 1 << 8
	result := always
	if uint16At(info, tests)&^(testState|aliasOfState) != 0 {
		result = sometimes
	}
	if uint16At(info, tests)&testState == 0 {
		return result
	}
	state := uint16(stateNew)
	if p.state == stateUntracked {
		state = untracked
	}
	return min(result, certain(uint16At(info, states)&state != 0).negatedIf(uint16At(info, inversions)&testState != 0))
}

// paddedName returns a device's name as the kernel stores it.
func paddedName(name string) []byte {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return padded
}
