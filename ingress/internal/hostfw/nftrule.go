package hostfw

import (
	"bytes"
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

// registersLen is the size of the registers of nftables, in bytes.
const registersLen = 80

// ruleRun is the evaluation of one rule of nftables for one packet.
type ruleRun struct {
	table  *nftTable
	packet SYN
	// when combines the conditions so far.
	when      certainty
	registers [registersLen]byte
	isKnown   [registersLen]bool
}

// evaluate returns the verdicts that the rule may have. Only a verdict map has several.
func (r *ruleRun) evaluate(expressions attributes) []branch {
	for e := range expressions.all() {
		name, data := e.text(unix.NFTA_EXPR_NAME), e.get(unix.NFTA_EXPR_DATA)
		switch {
		case r.when == never:
			return nil
		case name == "immediate" && data.number(unix.NFTA_IMMEDIATE_DREG) == unix.NFT_REG_VERDICT:
			return []branch{data.verdict(unix.NFTA_IMMEDIATE_DATA, r.when)}
		case name == "lookup" && r.table.sets[data.text(unix.NFTA_LOOKUP_SET)].number(unix.NFTA_SET_DATA_TYPE) == unix.NFT_DATA_VERDICT:
			return r.mapToVerdicts(data)
		case name == "target":
			return []branch{{when: r.when, action: xtTarget(data.text(unix.NFTA_TARGET_NAME))}}
		case name == "reject":
			return []branch{{when: r.when, action: actDrop}}
		case name == "queue" || name == "synproxy":
			return []branch{{when: r.when, action: actAccept}}
		}
		r.when = min(r.when, r.step(name, data))
	}
	return nil
}

// step evaluates an expression that is not a verdict, and returns whether the rule continues.
func (r *ruleRun) step(name string, data attributes) certainty {
	switch name {
	case "counter", "log":
	case "meta":
		r.store(data.number(unix.NFTA_META_DREG), r.packet.meta(data.number(unix.NFTA_META_KEY)))
	case "ct":
		r.store(data.number(unix.NFTA_CT_DREG), r.packet.conntrack(data.number(unix.NFTA_CT_KEY)))
	case "payload":
		field := r.packet.field(data.number(unix.NFTA_PAYLOAD_BASE), data.number(unix.NFTA_PAYLOAD_OFFSET), data.number(unix.NFTA_PAYLOAD_LEN))
		r.store(data.number(unix.NFTA_PAYLOAD_DREG), field)
	case "bitwise":
		r.store(data.number(unix.NFTA_BITWISE_DREG), r.bitwise(data))
	case "cmp":
		return r.compare(data.number(unix.NFTA_CMP_SREG), data.number(unix.NFTA_CMP_OP), data.value(unix.NFTA_CMP_DATA))
	case "range":
		register := data.number(unix.NFTA_RANGE_SREG)
		within := min(r.compare(register, unix.NFT_CMP_GTE, data.value(unix.NFTA_RANGE_FROM_DATA)),
			r.compare(register, unix.NFT_CMP_LTE, data.value(unix.NFTA_RANGE_TO_DATA)))
		return within.negatedIf(data.number(unix.NFTA_RANGE_OP) == unix.NFT_RANGE_NEQ)
	case "lookup":
		_, found := r.lookUp(data)
		r.store(data.number(unix.NFTA_LOOKUP_DREG), nil)
		return found.negatedIf(data.number(unix.NFTA_LOOKUP_FLAGS)&unix.NFT_LOOKUP_F_INV != 0)
	case "match":
		return xtMatch(data.text(unix.NFTA_MATCH_NAME), data.number(unix.NFTA_MATCH_REV), data.get(unix.NFTA_MATCH_INFO), r.packet)
	default: // it may write to any register, and may end the rule
		clear(r.isKnown[:])
		return sometimes
	}
	return always
}

// offsetOf returns the position of a register. The numbers address either 16 or 4 bytes.
func offsetOf(register uint32) int {
	if register <= unix.NFT_REG_4 {
		return int(register) * unix.NFT_REG_SIZE
	}
	return min(unix.NFT_REG_SIZE+int(register-unix.NFT_REG32_00)*unix.NFT_REG32_SIZE, registersLen)
}

// store writes a value, padded to whole registers. nil is an unknown value of an unknown size. A statement, such as
// "meta mark set", has no destination, which reads as the verdict register.
func (r *ruleRun) store(register uint32, value []byte) {
	if register == unix.NFT_REG_VERDICT {
		return
	}
	at := offsetOf(register)
	if value == nil {
		clear(r.isKnown[at:])
		return
	}
	padding := make([]byte, -len(value)&(unix.NFT_REG32_SIZE-1))
	for i := range copy(r.registers[at:], slices.Concat(value, padding)) {
		r.isKnown[at+i] = true
	}
}

// read returns n bytes, or nil if any of them is unknown.
func (r *ruleRun) read(register uint32, n int) []byte {
	at := offsetOf(register)
	if n == 0 || at+n > registersLen || slices.Contains(r.isKnown[at:at+n], false) {
		return nil
	}
	return slices.Clone(r.registers[at : at+n])
}

// bitwise returns nil for the operations that have no mask, such as shifts.
func (r *ruleRun) bitwise(data attributes) []byte {
	mask, xor := data.value(unix.NFTA_BITWISE_MASK), data.value(unix.NFTA_BITWISE_XOR)
	value := r.read(data.number(unix.NFTA_BITWISE_SREG), min(len(mask), len(xor)))
	for i := range value {
		value[i] = value[i]&mask[i] ^ xor[i]
	}
	return value
}

func (r *ruleRun) compare(register, operator uint32, constant []byte) certainty {
	value := r.read(register, len(constant))
	order := bytes.Compare(value, constant)
	results := []bool{
		unix.NFT_CMP_EQ: order == 0, unix.NFT_CMP_NEQ: order != 0, unix.NFT_CMP_LT: order < 0,
		unix.NFT_CMP_LTE: order <= 0, unix.NFT_CMP_GT: order > 0, unix.NFT_CMP_GTE: order >= 0,
	}
	if value == nil || int(operator) >= len(results) {
		return sometimes
	}
	return certain(results[operator])
}

func (r *ruleRun) lookUp(data attributes) (element attributes, _ certainty) {
	set := data.text(unix.NFTA_LOOKUP_SET)
	keyLen := int(r.table.sets[set].number(unix.NFTA_SET_KEY_LEN))
	return r.table.find(set, r.read(data.number(unix.NFTA_LOOKUP_SREG), keyLen))
}

func (r *ruleRun) mapToVerdicts(data attributes) (branches []branch) {
	element, found := r.lookUp(data)
	candidates := []attributes{element}
	if found == sometimes {
		candidates = r.table.elementsOf(data.text(unix.NFTA_LOOKUP_SET))
	}
	for _, e := range candidates {
		if e.get(unix.NFTA_SET_ELEM_DATA) != nil { // the end of an interval has none
			branches = append(branches, e.verdict(unix.NFTA_SET_ELEM_DATA, min(r.when, found)))
		}
	}
	return branches
}

// meta returns the value of a meta expression, or nil if it is unknown.
func (p SYN) meta(key uint32) []byte {
	switch key {
	case unix.NFT_META_NFPROTO:
		if p.To.Addr().Is6() {
			return []byte{unix.NFPROTO_IPV6}
		}
		return []byte{unix.NFPROTO_IPV4}
	case unix.NFT_META_L4PROTO:
		return []byte{unix.IPPROTO_TCP}
	case unix.NFT_META_PKTTYPE:
		return []byte{unix.PACKET_HOST}
	case unix.NFT_META_IIFNAME:
		return paddedName(p.Device)
	case unix.NFT_META_IIF:
		return binary.NativeEndian.AppendUint32(nil, p.Index)
	case unix.NFT_META_IIFGROUP:
		return binary.NativeEndian.AppendUint32(nil, p.Group)
	}
	return nil
}

// conntrack returns the value of a ct expression, or nil if it is unknown.
func (p SYN) conntrack(key uint32) []byte {
	switch {
	case p.state == 0:
	case key == unix.NFT_CT_STATE:
		return binary.NativeEndian.AppendUint32(nil, p.state)
	case key == unix.NFT_CT_STATUS: // the connection is neither confirmed nor translated
		return make([]byte, 4)
	}
	return nil
}

// field returns a part of a header, or nil if it is unknown.
func (p SYN) field(base, offset, size uint32) []byte {
	known := map[uint32][]byte{2: binary.BigEndian.AppendUint16(nil, p.To.Port()), 13: {synFlag}} // by offset
	switch {
	case base == unix.NFT_PAYLOAD_TRANSPORT_HEADER:
	case base != unix.NFT_PAYLOAD_NETWORK_HEADER:
		return nil
	case p.To.Addr().Is6():
		known = map[uint32][]byte{6: {unix.IPPROTO_TCP}, 24: p.To.Addr().AsSlice()}
	default:
		known = map[uint32][]byte{9: {unix.IPPROTO_TCP}, 16: p.To.Addr().AsSlice()}
	}
	if value := known[offset]; int(size) <= len(value) {
		return value[:size]
	}
	return nil
}
