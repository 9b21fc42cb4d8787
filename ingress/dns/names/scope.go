package names

import (
	"slices"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// inScope filters matches so that a short name does not resolve to another stack's service by accident. The matches
// argument holds the services with the given name or alias in the client's networks. inScope does not consider
// endpoints or address families. A preferred service therefore hides the other matches even while it is unavailable.
func (t *Table) inScope(c *Client, name string, matches []*Service) []*Service {
	byName := func(s *Service) bool { return normalizeName(s.Name) == name }
	byAlias := func(s *Service) bool { return !byName(s) }
	switch {
	case slices.ContainsFunc(matches, c.owns):
		return slices.DeleteFunc(matches, func(s *Service) bool { return !c.owns(s) })
	case !slices.ContainsFunc(matches, byAlias):
		return matches
	case t.stackHas(c, name, aliasIndex): // the stack's own alias is in another network
		return slices.DeleteFunc(matches, byAlias)
	case c.Removed || slices.ContainsFunc(matches, byName):
		return slices.DeleteFunc(matches, func(s *Service) bool { return s.Stack != "" && byAlias(s) })
	}
	return matches
}

// hostsInScope is like inScope, but for the services whose tasks have the given hostname. Two stacks that were deployed
// from one file have the same hostnames, and a clustered application in one stack must not discover the members in the
// other.
func (t *Table) hostsInScope(c *Client, name string, matches []*Service) []*Service {
	switch {
	case len(matches) == 0:
	case slices.ContainsFunc(matches, c.owns):
		return slices.DeleteFunc(matches, func(s *Service) bool { return !c.owns(s) })
	case t.stackHas(c, serviceOf(name), aliasIndex) || t.stackHas(c, name, hostIndex):
		// The client's own stack has this name in another network, so hide the other matches.
		return nil
	case c.Removed:
		return slices.DeleteFunc(matches, func(s *Service) bool { return s.Stack != "" })
	}
	return matches
}

// serviceOf returns NAME for tasks.NAME, all.tasks.NAME, SLOT.NAME and NAME.SLOT. It returns any other name unchanged.
// Unlike an alias, a hostname may have these forms.
func serviceOf(name string) string {
	if rest, ok := strings.CutPrefix(name, "all.tasks."); ok {
		return rest
	}
	switch first, rest, dotted := strings.Cut(name, "."); {
	case dotted && (first == "tasks" || isNumber(first)):
		return rest
	case isNumber(rest):
		return first
	}
	return name
}

// visible removes the services of other stacks from matches if the client is a pod. All pods share one network. Without
// this filter, a name that is not found through a pod's search list could resolve to a service in another Kubernetes
// namespace.
func (c *Client) visible(matches []*Service) []*Service {
	return slices.DeleteFunc(matches, func(s *Service) bool { return c.Pod && s.Stack != "" && !c.owns(s) })
}

// owns reports whether a service belongs to the client's stack.
func (c *Client) owns(s *Service) bool { return c.Stack != "" && s.Stack == c.Stack }

func aliasIndex(n *network) *iradix.Tree[[]*Service] { return n.aliases }
func hostIndex(n *network) *iradix.Tree[[]*Service]  { return n.hosts }

// stackHas reports whether a service of the client's stack has the name in any network. index selects whether aliases
// or hostnames are searched.
func (t *Table) stackHas(c *Client, name string, index func(*network) *iradix.Tree[[]*Service]) bool {
	if c.Stack == "" {
		return false
	}
	key := []byte(name)
	for _, n := range t.networks {
		if services, _ := index(n).Get(key); slices.ContainsFunc(services, c.owns) {
			return true
		}
	}
	return false
}
