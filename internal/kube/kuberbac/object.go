package kuberbac

import (
	"cmp"
	"encoding/json"

	"github.com/muster/muster/internal/kube/selector"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	roles               = "roles"
	clusterRoles        = "clusterroles"
	roleBindings        = "rolebindings"
	clusterRoleBindings = "clusterrolebindings"

	// InactiveGroup is a subject that keeps its binding from granting anything. The Kubernetes API shows it in each
	// binding without an author. The binding then differs from its manifest, so kubectl and Helm write it again.
	InactiveGroup = "muster:inactive-until-applied-again"
)

// Resources returns the resources whose documents form a [Policy].
func Resources() []string { return []string{roles, clusterRoles, roleBindings, clusterRoleBindings} }

// object is a role or a binding.
type object struct {
	Metadata struct {
		Name   string            `json:"name"`
		Labels map[string]string `json:"labels"`
	} `json:"metadata"`
	Rules           []Rule                      `json:"rules"`
	AggregationRule *aggregation                `json:"aggregationRule"`
	RoleRef         struct{ Kind, Name string } `json:"roleRef,omitzero"`
	Subjects        []subject                   `json:"subjects,omitempty"`

	key    key
	author *clusterpb.Author
}

type key struct{ resource, namespace, name string }

type subject struct{ Kind, Namespace, Name string }

type aggregation struct {
	Selectors []labelSelector `json:"clusterRoleSelectors"`
}

type labelSelector struct {
	MatchLabels      map[string]string `json:"matchLabels"`
	MatchExpressions []struct {
		Key, Operator string
		Values        []string
	} `json:"matchExpressions,omitempty"`
}

// parse returns an object that grants nothing if the document is malformed.
func parse(namespace string, d *clusterpb.Document) object {
	var o object
	if json.Unmarshal(d.GetContent(), &o) != nil {
		o = object{}
	}
	o.key, o.author = key{d.GetResource(), namespace, d.GetName()}, d.GetAuthor()
	return o
}

func (o object) isBinding() bool {
	return o.key.resource == roleBindings || o.key.resource == clusterRoleBindings
}

// role returns the key of a binding's role.
func (o object) role() key {
	if o.RoleRef.Kind == "Role" {
		return key{roles, o.key.namespace, o.RoleRef.Name}
	}
	return key{clusterRoles, "", o.RoleRef.Name}
}

// normalize turns a ServiceAccount subject of a binding in the given namespace into the account's user.
func (s subject) normalize(namespace string) subject {
	if s.Kind == "ServiceAccount" {
		return Account{cmp.Or(s.Namespace, namespace), s.Name}.subject()
	}
	return subject{Kind: s.Kind, Name: s.Name}
}

func groupSubject(name string) subject { return subject{Kind: "Group", Name: name} }

func (o object) isSelectedBy(s labelSelector) bool {
	var list []*clusterpb.Requirement
	for name, value := range s.MatchLabels {
		list = append(list, selector.Requirement(name, "In", value))
	}
	for _, e := range s.MatchExpressions {
		if e.Operator == "Gt" || e.Operator == "Lt" { // only node selectors compare numbers
			return false
		}
		list = append(list, selector.Requirement(e.Key, e.Operator, e.Values...))
	}
	return selector.Matches(&clusterpb.Selector{Requirements: list}, o.Metadata.Labels)
}
