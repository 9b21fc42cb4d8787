package ruleset

import (
	"bytes"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
)

// outlineOf summarizes encoded expressions, to detect a rule that was edited but kept its comment. The kernel renumbers
// registers and adds defaults, so the summary contains only the parts that the kernel returns unchanged: expression
// names, comparisons, constants, verdicts and set names.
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
		}
	}
	if string(outline) == "rule target" || string(outline) == "rule counter" { // the substitutes of supportedExprs
		return "rule queue"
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

// sameRule compares the tags of two rules. If both rules have an outline, it also compares the outlines.
func sameRule(a, b Rule) bool {
	return a.Tag == b.Tag && (a.outline == b.outline || a.outline == "" || b.outline == "")
}
