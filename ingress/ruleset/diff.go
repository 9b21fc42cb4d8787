package ruleset

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Changes lists the operations that turn one table into another.
type Changes struct {
	// Rebuild, if set, describes a structural difference in chains, rules or sets. The whole table is
	// then replaced in one transaction.
	Rebuild string
	// Create is true if there is no table to replace. The rebuild then saves the 10 ms that deleting a table takes.
	Create bool
	// If Rebuild is empty, only set elements and chains without a hook differ.
	AddChains, DelChains []string
	AddElements          map[string]map[Element]string
	DelElements          map[string]map[Element]string
}

// Len returns the number of differences.
func (c Changes) Len() int {
	n := len(c.AddChains) + len(c.DelChains)
	if c.Rebuild != "" {
		n++
	}
	for _, e := range c.AddElements {
		n += len(e)
	}
	for _, e := range c.DelElements {
		n += len(e)
	}
	return n
}

// Diff returns the changes that turn the current table (have) into the desired table (want). The current table is nil
// if it does not exist.
func Diff(have, want *Table) Changes {
	if have == nil {
		return Changes{Rebuild: "the table is missing", Create: true}
	}
	if difference := structuralDifference(have, want); difference != "" {
		return Changes{Rebuild: difference}
	}
	c := Changes{
		AddElements: make(map[string]map[Element]string),
		DelElements: make(map[string]map[Element]string),
	}
	for name := range want.Chains {
		if have.Chains[name] == nil {
			c.AddChains = append(c.AddChains, name)
		}
	}
	for name := range have.Chains {
		if want.Chains[name] == nil {
			c.DelChains = append(c.DelChains, name)
		}
	}
	slices.Sort(c.AddChains)
	slices.Sort(c.DelChains)
	for name, set := range want.Sets {
		if add := missingElements(set.Elements, have.Sets[name].Elements); len(add) > 0 {
			c.AddElements[name] = add
		}
		if del := missingElements(have.Sets[name].Elements, set.Elements); len(del) > 0 {
			c.DelElements[name] = del
		}
	}
	return c
}

// missingElements returns each element of the first map that is missing from the second map or has a different value
// there.
func missingElements(a, b map[Element]string) map[Element]string {
	m := make(map[Element]string)
	for k, v := range a {
		if got, ok := b[k]; !ok || got != v {
			m[k] = v
		}
	}
	return m
}

// structuralDifference describes a difference that requires a rebuild, or returns "". It ignores set elements, and
// balancer chains that exist in only one of the tables.
func structuralDifference(have, want *Table) string {
	if have.dormant {
		return "the table is dormant"
	}
	for _, name := range slices.Sorted(maps.Keys(want.Sets)) {
		s, w := have.Sets[name], want.Sets[name]
		switch {
		case s == nil:
			return fmt.Sprintf("set %s is missing", name)
		case s.Spec.KeyType.Bytes != w.Spec.KeyType.Bytes || s.Spec.IsMap != w.Spec.IsMap || s.Spec.Interval != w.Spec.Interval:
			return fmt.Sprintf("set %s has a different type", name)
		case !sameOptions(s, w):
			return fmt.Sprintf("set %s has different options", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have.Sets)) {
		if want.Sets[name] == nil {
			return fmt.Sprintf("set %s is not ours", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want.Chains)) {
		if difference := chainDiffers(name, have.Chains[name], want.Chains[name]); difference != "" {
			return difference
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have.Chains)) {
		if want.Chains[name] == nil && !have.Chains[name].isBalancer() {
			return fmt.Sprintf("chain %s is not ours", name)
		}
	}
	return ""
}

// sameOptions compares the options that can make a set reject or lose elements. The size of a dynamic set is not
// compared, because the kernel chooses it.
func sameOptions(have, want *Set) bool {
	h, w := &have.Spec, &want.Spec
	return h.Constant == w.Constant && h.HasTimeout == w.HasTimeout && (w.Dynamic || h.Size == w.Size)
}

func chainDiffers(name string, have, want *Chain) string {
	switch {
	case have == nil && want.isBalancer():
		return "" // added without a rebuild
	case have == nil:
		return fmt.Sprintf("chain %s is missing", name)
	case have.isBalancer() != want.isBalancer():
		return fmt.Sprintf("chain %s is hooked elsewhere", name)
	case !want.isBalancer() && (have.Type != want.Type || *have.Hook != *want.Hook || *have.Priority != *want.Priority):
		return fmt.Sprintf("chain %s is hooked elsewhere", name)
	case have.drops:
		return fmt.Sprintf("chain %s has the policy drop", name)
	case !slices.EqualFunc(have.Rules, want.Rules, sameRule):
		return fmt.Sprintf("chain %s has different rules", name)
	}
	return ""
}

// Describe lists the changes in human-readable form, prefixed by the family.
func (c Changes) Describe(t *Table) []string {
	fam := "ip"
	if familyOf(t.Family).addrLen == 16 {
		fam = "ip6"
	}
	var lines []string
	add := func(format string, args ...any) {
		lines = append(lines, fmt.Sprintf("nftables %s %s: ", fam, t.Name)+fmt.Sprintf(format, args...))
	}
	if c.Rebuild != "" {
		add("%s", c.Rebuild)
	}
	for _, n := range c.AddChains {
		add("chain %s is missing", n)
	}
	for _, n := range c.DelChains {
		add("chain %s is left over", n)
	}
	for _, set := range slices.Sorted(maps.Keys(c.AddElements)) {
		for e, v := range c.AddElements[set] {
			add("set %s is missing element %s", set, t.Sets[set].format(e, v))
		}
	}
	for _, set := range slices.Sorted(maps.Keys(c.DelElements)) {
		for e, v := range c.DelElements[set] {
			add("set %s has unexpected element %s", set, t.Sets[set].format(e, v))
		}
	}
	slices.SortStableFunc(lines, strings.Compare)
	return lines
}
