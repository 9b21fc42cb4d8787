package ruleset

import "slices"

// Patch makes the changes to t, and returns what of them the kernel lacks that
// holds t. They come from Diff(_, part), of tables with a part of what t holds:
// other elements of t may lead to the same balancers. Once t was patched, nothing
// else may change it.
func (t *Table) Patch(c Changes, part *Table) Changes {
	for name, s := range t.Sets {
		s.patch(c.DelElements[name], c.AddElements[name])
	}
	c.AddChains = slices.DeleteFunc(c.AddChains, func(name string) bool { return t.Chains[name] != nil })
	for _, name := range c.AddChains {
		t.Chains[name] = part.Chains[name]
	}
	for _, s := range t.Sets {
		if s.verdicts() {
			c.DelChains = slices.DeleteFunc(c.DelChains, s.hasValue)
		}
	}
	for _, name := range c.DelChains {
		delete(t.Chains, name)
	}
	return c
}

func (s *Set) patch(del, add map[Element]string) {
	for e, value := range del {
		delete(s.Elements, e)
		s.count(value, -1)
	}
	for e, value := range add {
		s.Elements[e] = value
		s.count(value, +1)
	}
}

// hasValue reports whether an element maps to the value. Only the first call goes
// through all of them.
func (s *Set) hasValue(value string) bool {
	if s.values == nil {
		s.values = make(map[string]int)
		for _, v := range s.Elements {
			s.count(v, +1)
		}
	}
	return s.values[value] > 0
}

func (s *Set) count(value string, by int) {
	if s.values == nil {
		return
	}
	if s.values[value] += by; s.values[value] == 0 {
		delete(s.values, value)
	}
}
