package ruleset

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// The names of our tables, of which there is one in each family.
const (
	Mesh  = "muster"       // what carries connections to tasks
	Zones = "muster_zones" // what keeps those of different ingress nodes apart
	Calls = "muster_calls" // what notes when tasks were last called, once that is asked
)

// ID tells the tables of a kernel apart.
type ID struct {
	Family nftables.TableFamily // ip or ip6; no type of nftables holds both
	Name   string
}

// Table is one nftables table: what it should hold, or what the kernel holds.
type Table struct {
	ID
	Chains map[string]*Chain
	Sets   map[string]*Set
	// dormant is set if the kernel has the table switched off. A planned table never is.
	dormant bool
}

// Chain is a list of rules, hooked into the kernel's packet path if Hook is set.
type Chain struct {
	Type     nftables.ChainType // empty for a chain that is only jumped to
	Hook     *nftables.ChainHook
	Priority *nftables.ChainPriority
	Rules    []Rule
	// drops is set if the chain's policy in the kernel is drop. A planned chain accepts.
	drops bool
}

// Rule is one rule. What was read from the kernel has a Tag and no Exprs.
type Rule struct {
	// Tag is the rule's comment in the kernel: why the rule is there, and a
	// digest of its expressions, so that two rules with one tag are one rule.
	Tag   string
	Exprs []expr.Any
	// encoded is what the rule does in the kernel's form, if the library has
	// no expressions for it.
	encoded [][]byte
	// outline is the result of outlineOf for its expressions; empty if not compared.
	outline string
}

// Set is a set, or a map when Spec.IsMap. Element keys and values are in the
// kernel's binary form; the value of a verdict map is the chain to jump to.
type Set struct {
	Spec     nftables.Set // without Table and ID
	Elements map[Element]string
	// values counts the elements by their value, once hasValue was asked.
	values map[string]int
}

// Element is the key of one element.
type Element struct {
	Key string
	// End marks the first key after an interval.
	End bool
	// Last is the last key of an interval in a set of concatenations, which
	// holds whole intervals and not their ends.
	Last string
}

// hasEnds reports whether the elements are where intervals begin and end.
func (s *Set) hasEnds() bool { return s.Spec.Interval && !s.Spec.Concatenation }

// isBalancer reports whether the chain spreads connections over endpoints.
// These chains come and go with the endpoint counts in use; all others stay.
func (c *Chain) isBalancer() bool { return c.Hook == nil }

// verdicts reports whether the values of the set are chains to jump to.
func (s *Set) verdicts() bool {
	return s.Spec.IsMap && s.Spec.DataType.Name == nftables.TypeVerdict.Name
}

// rule makes a rule that says why it is there.
func rule(family nftables.TableFamily, why string, parts ...[]expr.Any) Rule {
	exprs := slices.Concat(parts...)
	encoded := encode(family, exprs)
	r := Rule{Tag: tag(why, encoded), Exprs: exprs}
	if !queues(r) { // the kernel may hold a substitute, see supported
		r.outline = outlineOf(encoded)
	}
	return r
}

func tag(why string, encoded [][]byte) string {
	sum := sha256.Sum256(slices.Concat(encoded...))
	return fmt.Sprintf("%s [%x]", why, sum[:4])
}

// encode brings expressions into the kernel's form.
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
