package kuberbac

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TrustAnnotation on a Namespace makes the bindings that admins wrote work there as in Kubernetes. It has an effect only
// if an admin added it, which the leader records in the document's author.
const TrustAnnotation = "muster.kubernetes.io/trust-bindings"

// Namespaces is the resource whose documents record [TrustAnnotation].
const Namespaces = "namespaces"

// ServiceAccounts is the resource of the accounts.
const ServiceAccounts = "serviceaccounts"

// RequestsTrust reports whether a Namespace has [TrustAnnotation].
func RequestsTrust(d *clusterpb.Document) bool {
	var o struct {
		Metadata struct{ Annotations map[string]string }
	}
	return json.Unmarshal(d.GetContent(), &o) == nil && o.Metadata.Annotations[TrustAnnotation] == "true"
}

// TrustsBindings reports whether an admin has set [TrustAnnotation] on a namespace.
func (p *Policy) TrustsBindings(namespace string) bool { return p.trusting[namespace] }

// Trusts reports whether only its bindings limit an account in a namespace. That requires that admins wrote every rule
// that lets the account write there, because the leader cannot tell which rule has allowed a write.
func (p *Policy) Trusts(a Account, namespace string) bool {
	if !p.trusting[namespace] {
		return false
	}
	writing := p.writingGrants(a, namespace)
	isForeign := func(g grant) bool { return !p.isReserved(a, g) || len(g.foreign) > 0 }
	return len(writing) > 0 && !slices.ContainsFunc(writing, isForeign)
}

func (p *Policy) writingGrants(a Account, namespace string) []grant {
	return slices.DeleteFunc(p.grantsOf(a), func(g grant) bool { return !g.appliesIn(namespace) || !g.writes() })
}

// Reserves reports whether only admins may use an account, because it is trusted or can become trusted.
func (p *Policy) Reserves(a Account) bool {
	return slices.ContainsFunc(p.grantsOf(a), func(g grant) bool { return p.isReserved(a, g) })
}

// Protects reports whether an object is a role or binding that an admin wrote in a namespace that trusts its bindings, or
// an account that only admins may use.
func (p *Policy) Protects(namespace, resource, name string) bool {
	if resource == ServiceAccounts {
		return p.Reserves(Account{namespace, name})
	}
	return p.trusting[namespace] && p.objects[key{resource, namespace, name}].isByAdmin()
}

// isReserved reports whether a grant can make an account trusted. Only admins may use such an account. A
// ClusterRoleBinding follows the setting of the account's namespace.
func (p *Policy) isReserved(a Account, g grant) bool {
	return g.byAdmin && g.writes() && p.trusting[cmp.Or(g.namespace, a.Namespace)]
}

func (g grant) writes() bool { return slices.ContainsFunc(g.rules, Rule.writes) }

func (o object) isByAdmin() bool { return o.author.GetRole() == access.Admin }

// foreignObjects returns the objects that determine the rules of a binding, and that no admin wrote.
func (p *Policy) foreignObjects(b object) (names []string) {
	visited := map[key]bool{b.key: true}
	p.collect(p.objects[b.role()], visited)
	for k := range visited {
		if !p.objects[k].isByAdmin() {
			names = append(names, k.resource+"/"+k.name)
		}
	}
	return names
}

// Writers returns the accounts that may write in a namespace through one of its RoleBindings, or that belong to the
// namespace and may write everywhere. It omits the members of groups.
func (p *Policy) Writers(namespace string) (accounts []Account) {
	for s, grants := range p.grants {
		a, isAccount := ParseAccount(s.Name)
		isLocal := func(g grant) bool { return cmp.Or(g.namespace, a.Namespace) == namespace && g.writes() }
		if isAccount && slices.ContainsFunc(grants, isLocal) {
			accounts = append(accounts, a)
		}
	}
	return accounts
}
