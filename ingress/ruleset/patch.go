package ruleset

import "slices"

// Patch applies the changes c to t. It returns the changes that bring the kernel from the old t to the new t. The
// changes in c come from Diff(_, part), which compares partial tables. They may therefore add a load-balancing chain
// that t already has, or delete a chain that other elements of t still use. The result omits both kinds of change.
// After the first Patch, t must not be changed in any other way.
func (t *Table) Patch(c Changes, part *Table) Changes {
	for name, s := range t.Sets {
		s.patch(c.DelElements[name], c.AddElements[name])
	}
	c.AddChains = slices.DeleteFunc(c.AddChains, func(name string) bool { return t.Chains[name] != nil })
	for _, name := range c.AddChains {
		t.Chains[name] = part.Chains[name]
	}
	for _, s := range t.Sets {
		if s.isVerdictMap() {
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

// hasValue reports whether an element maps to the value. Only the first call scans all elements.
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
