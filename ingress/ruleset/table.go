package ruleset

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// The names of our tables. Each exists once per address family.
const (
	Mesh  = "muster"       // routes connections to tasks
	Zones = "muster_zones" // separates connections by ingress node
	Calls = "muster_calls" // records each task's last new flow; created on demand
)

// ID identifies a table in the kernel.
type ID struct {
	Family nftables.TableFamily // ip or ip6; no nftables data type covers both
	Name   string
}

// Table is one nftables table, either the desired state or the kernel's current state.
type Table struct {
	ID
	Chains map[string]*Chain
	Sets   map[string]*Set
	// dormant is set if the kernel has the table switched off. A planned table is never dormant.
	dormant bool
	// rotations holds the endpoints of each round robin as they were added. In a partial table, they are not in Sets.
	rotations map[rotation][]string
	partial   bool
}

// Chain is a list of rules, hooked into the kernel's packet path if Hook is set.
type Chain struct {
	Type     nftables.ChainType // empty for a chain that is only jumped to
	Hook     *nftables.ChainHook
	Priority *nftables.ChainPriority
	Rules    []Rule
	// drops is set if the chain's policy in the kernel is drop. A planned chain always has the policy accept.
	drops bool
}

// Rule is one rule. A rule read from the kernel has a Tag and no Exprs.
type Rule struct {
	// Tag is the rule's comment in the kernel. It contains the rule's purpose and a digest of its
	// expressions, so rules with the same tag are identical.
	Tag   string
	Exprs []expr.Any
	// encoded holds the rule's expressions in the kernel's format, if the library cannot represent
	// them.
	encoded [][]byte
	// outline is the result of outlineOf for the rule's expressions.
	outline string
}

// Set is a set, or a map when Spec.IsMap. Element keys and values are in the
// kernel's binary form; the value of a verdict map is the chain to jump to.
type Set struct {
	Spec     nftables.Set // without Table and ID
	Elements map[Element]string
	// values counts the elements by value. The first call of hasValue builds it.
	values map[string]int
}

// Element is the key of one element.
type Element struct {
	Key string
	// End marks the first key after an interval.
	End bool
	// Last is the last key of an interval in a set of concatenations. Such a set stores each interval
	// as one element, not as two boundaries.
	Last string
}

// hasEnds reports whether the elements are interval boundaries.
func (s *Set) hasEnds() bool { return s.Spec.Interval && !s.Spec.Concatenation }

// isBalancer reports whether the chain is only jumped to. Most such chains balance connections across endpoints; the
// hold and policy chains count too. They are added and deleted as needed, whereas base chains are permanent.
func (c *Chain) isBalancer() bool { return c.Hook == nil }

// isVerdictMap reports whether the values of the set are chains to jump to.
func (s *Set) isVerdictMap() bool {
	return s.Spec.IsMap && s.Spec.DataType.Name == nftables.TypeVerdict.Name
}

// rule builds a rule whose tag starts with the given purpose.
func rule(family nftables.TableFamily, purpose string, parts ...[]expr.Any) Rule {
	exprs := slices.Concat(parts...)
	encoded := encode(family, exprs)
	return Rule{Tag: tag(purpose, encoded), Exprs: exprs, outline: outlineOf(encoded)}
}

func tag(purpose string, encoded [][]byte) string {
	sum := sha256.Sum256(slices.Concat(encoded...))
	return fmt.Sprintf("%s [%x]", purpose, sum[:4])
}

// encode converts expressions to the kernel's format.
func encode(family nftables.TableFamily, exprs []expr.Any) [][]byte {
	encoded := make([][]byte, 0, len(exprs))
	for _, e := range exprs {
		b, err := expr.Marshal(byte(family), e)
		if err != nil {
			panic(fmt.Sprintf("ruleset: encode %T: %v", e, err)) // our own expressions always marshal
		}
		encoded = append(encoded, b)
	}
	return encoded
}
