package names

import "slices"

// inScope filters matches, the services with the given name or alias in the client's networks, so that a
// short name does not resolve to another stack's service by accident. It does not consider endpoints or
// address families. A preferred service therefore hides the other matches even while it is unavailable.
func (t *Table) inScope(c *Client, name string, matches []*Service) []*Service {
	own := func(s *Service) bool { return c.Stack != "" && s.Stack == c.Stack }
	byName := func(s *Service) bool { return normalizeName(s.Name) == name }
	byAlias := func(s *Service) bool { return !byName(s) }
	switch {
	case slices.ContainsFunc(matches, own):
		return slices.DeleteFunc(matches, func(s *Service) bool { return !own(s) })
	case !slices.ContainsFunc(matches, byAlias):
		return matches
	case c.Stack != "" && t.hasAlias(name, own): // the stack's own alias is in another network
		return slices.DeleteFunc(matches, byAlias)
	case c.Removed || slices.ContainsFunc(matches, byName):
		return slices.DeleteFunc(matches, func(s *Service) bool { return s.Stack != "" && byAlias(s) })
	}
	return matches
}

// hasAlias reports whether a selected service has the alias in any network.
func (t *Table) hasAlias(alias string, selected func(*Service) bool) bool {
	key := []byte(alias)
	for _, n := range t.networks {
		if services, _ := n.aliases.Get(key); slices.ContainsFunc(services, selected) {
			return true
		}
	}
	return false
}
