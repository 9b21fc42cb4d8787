// Package kuberbac evaluates Kubernetes' roles and bindings for service accounts, and compares their rules with the
// roles of users. It is pure. The managers use it too, so it does not import k8s.io. See manager/authz/DESIGN.md.
package kuberbac

import (
	"cmp"
	"slices"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// Policy is the result of a cluster's roles and bindings. It is immutable.
type Policy struct {
	objects map[key]object
	// aggregable are the ClusterRoles that have an author, ordered by name.
	aggregable []object
	grants     map[subject][]grant
	public     []Rule
	// trusting has the namespaces on which an admin has set [TrustAnnotation].
	trusting map[string]bool
	// requesting has the namespaces that have [TrustAnnotation], even if it is ignored.
	requesting map[string]bool
}

// grant is the effect of one binding. Its namespace is empty for a ClusterRoleBinding.
type grant struct {
	namespace string
	rules     []Rule
	// role is the lowest role of a user who holds all the rules.
	role clusterpb.Role
	// byAdmin is set if admins wrote both the binding and its role.
	byAdmin bool
	// foreign lists the binding, the role and its aggregated roles as RESOURCE/NAME, except for those that admins wrote.
	foreign []string
}

func (g grant) appliesIn(namespace string) bool { return g.namespace == "" || g.namespace == namespace }

// New returns the policy of the given documents, whose resources are [Namespaces] or among [Resources].
func New(documents []*clusterpb.Document) *Policy {
	p := &Policy{
		objects: make(map[key]object), grants: make(map[subject][]grant), public: publicRules(),
		trusting: make(map[string]bool), requesting: make(map[string]bool),
	}
	for _, o := range builtIn() {
		p.objects[o.key] = o
	}
	var bindings []object
	for _, d := range documents {
		if d.GetResource() == Namespaces {
			p.trusting[d.GetStack()] = d.GetAuthor().GetTrustsBindings()
			p.requesting[d.GetStack()] = RequestsTrust(d)
			continue
		}
		o := parse(d.GetStack(), d)
		if _, replaces := p.objects[o.key]; !replaces || o.author != nil {
			p.objects[o.key] = o
		}
		if o.isBinding() && o.author != nil {
			bindings = append(bindings, o)
		}
	}
	for k, o := range p.objects {
		if k.resource == clusterRoles && o.author != nil {
			p.aggregable = append(p.aggregable, o)
		}
	}
	slices.SortFunc(p.aggregable, func(a, b object) int { return cmp.Compare(a.key.name, b.key.name) })
	for _, b := range bindings {
		p.bind(b)
	}
	return p
}

func (p *Policy) bind(b object) {
	role := p.objects[b.role()]
	g := grant{namespace: b.key.namespace, byAdmin: b.isByAdmin() && role.isByAdmin(), foreign: p.foreignObjects(b)}
	g.rules, _ = authorRights(b).split(p.boundRules(b))
	for _, r := range g.rules {
		g.role = max(g.role, r.lowestRole(g.namespace))
	}
	for _, s := range b.Subjects {
		s = s.normalize(g.namespace)
		p.grants[s] = append(p.grants[s], g)
	}
}

// boundRules returns the rules of a binding's role. Paths belong to no namespace, so a RoleBinding omits them.
func (p *Policy) boundRules(b object) []Rule {
	rules := p.collect(p.objects[b.role()], make(map[key]bool))
	return slices.DeleteFunc(rules, func(r Rule) bool { return r.isForPaths() && b.key.namespace != "" })
}

// collect returns the rules of a role in a new slice. An aggregating role has only the rules of the roles that it selects.
func (p *Policy) collect(role object, visited map[key]bool) (rules []Rule) {
	visited[role.key] = true
	if role.AggregationRule == nil {
		return slices.Clone(role.Rules)
	}
	for _, part := range p.aggregable {
		if !visited[part.key] && slices.ContainsFunc(role.AggregationRule.Selectors, part.isSelectedBy) {
			rules = append(rules, p.collect(part, visited)...)
		}
	}
	return rules
}

// ClusterRoleRules returns the rules of a ClusterRole after aggregation.
func (p *Policy) ClusterRoleRules(name string) []Rule {
	return p.collect(p.objects[key{clusterRoles, "", name}], make(map[key]bool))
}

func (p *Policy) grantsOf(a Account) []grant {
	grants := slices.Clone(p.grants[a.subject()])
	for _, name := range a.Groups() {
		grants = append(grants, p.grants[groupSubject(name)]...)
	}
	return grants
}

// Rules returns an account's rules in a namespace. The empty namespace selects the rules that apply everywhere.
func (p *Policy) Rules(a Account, namespace string) []Rule {
	rules := slices.Clone(p.public)
	for _, g := range p.grantsOf(a) {
		if g.appliesIn(namespace) {
			rules = append(rules, g.rules...)
		}
	}
	return rules
}

// Allows reports whether an account may perform an action.
func (p *Policy) Allows(a Account, action *kubepb.Action) bool {
	return allows(append(p.grantsOf(a), grant{rules: p.public}), action)
}

// AllowsAnyone reports whether a binding allows an action for any subject.
func (p *Policy) AllowsAnyone(action *kubepb.Action) bool {
	for _, grants := range p.grants {
		if allows(grants, action) {
			return true
		}
	}
	return false
}

func allows(grants []grant, action *kubepb.Action) bool {
	wanted := ruleFor(action)
	return slices.ContainsFunc(grants, func(g grant) bool {
		return g.appliesIn(action.GetNamespace()) && slices.ContainsFunc(g.rules, wanted.isWithin)
	})
}

// UserGrants returns the roles that the Kubernetes API needs to carry out the actions of an account. They never include
// the role admin.
func (p *Policy) UserGrants(a Account) []*clusterpb.Grant {
	grants := []*clusterpb.Grant{{Role: access.Viewer, Stack: a.Namespace}}
	for _, g := range p.grantsOf(a) {
		needed := &clusterpb.Grant{Role: min(g.role, access.Operator), Stack: g.namespace}
		if g.role >= access.Viewer && !access.HasGrant(grants, needed) {
			grants = append(grants, needed)
		}
	}
	return grants
}
