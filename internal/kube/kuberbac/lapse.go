package kuberbac

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Lapse is an account that a write leaves untrusted in a namespace. Either the account was trusted there, or the write
// would have made it trusted but for another author's role or binding. A * in the account represents a group's members.
type Lapse struct {
	Account   Account
	Namespace string
	// StillBound is false if the write also ended the account's right to write there.
	StillBound bool
}

// Lapses compares a policy with the policy after a write. The result is sorted.
func (p *Policy) Lapses(next *Policy) (lapses []Lapse) {
	if p == next {
		return nil
	}
	namespaces := slices.Concat(slices.Collect(maps.Keys(p.trusting)), slices.Collect(maps.Keys(next.trusting)))
	namespaces = slices.DeleteFunc(namespaces, func(name string) bool { return !p.trusting[name] && !next.trusting[name] })
	slices.Sort(namespaces)
	namespaces = slices.Compact(namespaces)
	accounts := slices.Concat(p.boundAccounts(), next.boundAccounts(), []Account{{"*", "*"}})
	for _, name := range namespaces {
		accounts = append(accounts, Account{name, "*"})
	}
	slices.SortFunc(accounts, func(a, b Account) int { return cmp.Compare(a.String(), b.String()) })
	for _, a := range slices.Compact(accounts) {
		for _, name := range namespaces {
			becomesEligible := next.isEligible(a, name) && !p.isEligible(a, name)
			if _, exists := next.trusting[name]; (p.Trusts(a, name) || becomesEligible) && !next.Trusts(a, name) {
				lapses = append(lapses, Lapse{a, name, exists && len(next.writingGrants(a, name)) > 0})
			}
		}
	}
	return lapses
}

// boundAccounts returns the accounts that bindings name, and NAMESPACE/* for each namespace's group that they name.
func (p *Policy) boundAccounts() (accounts []Account) {
	for s := range p.grants {
		if namespace, isGroup := strings.CutPrefix(s.Name, namespaceGroupPrefix); isGroup {
			accounts = append(accounts, Account{namespace, "*"})
		} else if a, isAccount := ParseAccount(s.Name); isAccount {
			accounts = append(accounts, a)
		}
	}
	return accounts
}

// isEligible reports whether an account has a grant that can make it trusted in a namespace.
func (p *Policy) isEligible(a Account, namespace string) bool {
	return p.trusting[namespace] && slices.ContainsFunc(p.writingGrants(a, namespace), func(g grant) bool { return p.isReserved(a, g) })
}

// Remedy describes every step that an account needs to become trusted in a namespace.
func (p *Policy) Remedy(a Account, namespace string) string {
	var steps, foreign []string
	if !p.trusting[namespace] {
		steps = append(steps, "an admin can make the bindings that admins wrote work as in Kubernetes"+p.annotate(namespace))
	}
	writing := p.writingGrants(a, namespace)
	isClusterWide := func(g grant) bool { return g.namespace == "" }
	if a.Namespace != namespace && !p.trusting[a.Namespace] && slices.ContainsFunc(writing, isClusterWide) {
		steps = append(steps, "for a ClusterRoleBinding, the account's namespace needs the annotation too"+p.annotate(a.Namespace))
	}
	for _, g := range writing {
		foreign = append(foreign, g.foreign...)
	}
	if slices.Sort(foreign); len(foreign) > 0 {
		steps = append(steps, fmt.Sprintf("%s applies only if admins wrote every role and binding that lets the account write: "+
			"an admin must delete %s, and can then apply the same manifest", TrustAnnotation, strings.Join(slices.Compact(foreign), ", ")))
	}
	return cmp.Or(strings.Join(steps, "; "), "an admin must bind the account to a role that lets it write in namespace "+namespace)
}

// annotate returns the end of a sentence, with the commands that make a namespace trust its bindings.
func (p *Policy) annotate(namespace string) string {
	if p.requesting[namespace] {
		return ", but " + IgnoredTrust(namespace)
	}
	return fmt.Sprintf(` with "kubectl annotate namespace %s %s=true"`, namespace, TrustAnnotation)
}

// IgnoredTrust explains why a namespace's [TrustAnnotation] has no effect, and how to correct that.
func IgnoredTrust(namespace string) string {
	return fmt.Sprintf("the annotation %[2]s is ignored, because it was not added by an admin, or was added before the cluster's upgrade was finalized: "+
		`an admin must run "kubectl annotate namespace %[1]s %[2]s-", and then "kubectl annotate namespace %[1]s %[2]s=true"`, namespace, TrustAnnotation)
}
