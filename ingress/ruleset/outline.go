package ruleset

import (
	"bytes"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
)

// outlineOf summarizes encoded expressions, to detect a rule that was edited but kept its comment. The kernel renumbers
// registers and adds defaults, so the summary contains only the parts that the kernel returns unchanged: expression
// names, comparisons, constants, verdicts, and the names of sets and iptables targets.
func outlineOf(exprs [][]byte) string {
	outline := []byte("rule")
	for _, e := range exprs {
		name := bytes.TrimRight(attr(e, unix.NFTA_EXPR_NAME), "\x00")
		outline = append(append(outline, ' '), name...)
		switch data := attr(e, unix.NFTA_EXPR_DATA); string(name) {
		case "cmp":
			outline = fmt.Appendf(outline, "(%x %x)", attr(data, unix.NFTA_CMP_OP), datum(attr(data, unix.NFTA_CMP_DATA)))
		case "immediate":
			value := attr(data, unix.NFTA_IMMEDIATE_DATA)
			outline = fmt.Appendf(outline, "(%x %x)", attr(attr(value, unix.NFTA_DATA_VERDICT), unix.NFTA_VERDICT_CODE), datum(value))
		case "lookup":
			outline = fmt.Appendf(outline, "(%s)", bytes.TrimRight(attr(data, unix.NFTA_LOOKUP_SET), "\x00"))
		case "target":
			outline = fmt.Appendf(outline, "(%s)", bytes.TrimRight(attr(data, unix.NFTA_TARGET_NAME), "\x00"))
		}
	}
	return string(outline)
}

// items returns the payloads of a list of netlink attributes.
func items(list []byte) (all [][]byte) {
	for a, rest, more := dump.Next(list); more; a, rest, more = dump.Next(rest) {
		all = append(all, a.Data)
	}
	return all
}

// attr returns the payload of the first netlink attribute of a kind, or nil.
func attr(list []byte, kind uint16) []byte {
	for a, rest, more := dump.Next(list); more; a, rest, more = dump.Next(rest) {
		if a.Kind == kind {
			return a.Data
		}
	}
	return nil
}

// sameRule reports whether a rule is the planned one, by tag and outline.
func sameRule(have, want Rule) bool {
	return have.Tag == want.Tag && (have.outline == want.outline || isSubstitute(have, want))
}
