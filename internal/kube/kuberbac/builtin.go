package kuberbac

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	aggregateLabel = "rbac.authorization.k8s.io/aggregate-to-"
	readVerbs      = "get list watch "
	writeVerbs     = "create delete deletecollection patch update "
)

// allow returns a rule. The verbs and the resources are separated by spaces.
func allow(verbs, group, resources string) Rule {
	return Rule{Verbs: strings.Fields(verbs), APIGroups: []string{group}, Resources: strings.Fields(resources)}
}

func everything() []Rule {
	return []Rule{allow(wildcard, wildcard, wildcard), {Verbs: []string{wildcard}, NonResourceURLs: []string{wildcard}}}
}

// publicRules need no binding.
func publicRules() []Rule {
	return []Rule{
		allow("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
		allow("create", "authentication.k8s.io", "selfsubjectreviews"),
		{Verbs: []string{"get"}, NonResourceURLs: strings.Fields("/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/")},
	}
}

// applicationRules covers the resources that the role view reads and the role edit writes.
func applicationRules(verbs string) []Rule {
	return []Rule{
		allow(verbs, "", "configmaps events persistentvolumeclaims pods replicationcontrollers serviceaccounts services"),
		allow(verbs, "apps", "daemonsets deployments deployments/scale replicasets statefulsets statefulsets/scale"),
		allow(verbs, "autoscaling", "horizontalpodautoscalers"),
		allow(verbs, "batch", "cronjobs jobs"),
		allow(verbs, "events.k8s.io", "events"),
		allow(verbs, "networking.k8s.io", "ingresses networkpolicies"),
		allow(verbs, "policy", "poddisruptionbudgets"),
	}
}

func viewRules() []Rule {
	return append(applicationRules(readVerbs),
		allow(readVerbs, "", "endpoints limitranges namespaces namespaces/status persistentvolumeclaims/status pods/log pods/status resourcequotas services/status"),
		allow(readVerbs, "apps", "controllerrevisions daemonsets/status deployments/status replicasets/status statefulsets/status"),
		allow(readVerbs, "autoscaling", "horizontalpodautoscalers/status"),
		allow(readVerbs, "batch", "cronjobs/status jobs/status"),
		allow(readVerbs, "discovery.k8s.io", "endpointslices"),
		allow(readVerbs, "metrics.k8s.io", "nodes pods"),
		allow(readVerbs, "networking.k8s.io", "ingresses/status"),
		allow(readVerbs, "policy", "poddisruptionbudgets/status"),
	)
}

func editRules() []Rule {
	return append(applicationRules(writeVerbs),
		allow(readVerbs+writeVerbs, "", "pods/attach pods/exec pods/portforward secrets"),
		allow("create", "", "pods/eviction"),
		allow(readVerbs+writeVerbs, "coordination.k8s.io", "leases"),
	)
}

// builtIn returns Kubernetes' default ClusterRoles, reduced to the resources that muster serves.
func builtIn() []object {
	return []object{
		clusterRole("cluster-admin", "", everything()...),
		clusterRole("admin", ""),
		clusterRole("edit", "admin"),
		clusterRole("view", "edit"),
		clusterRole("system:aggregate-to-admin", "admin", allow(readVerbs+writeVerbs, "rbac.authorization.k8s.io", "rolebindings roles")),
		clusterRole("system:aggregate-to-edit", "edit", editRules()...),
		clusterRole("system:aggregate-to-view", "view", viewRules()...),
		clusterRole("system:auth-delegator", "", allow("create", "authentication.k8s.io", "tokenreviews"), allow("create", "authorization.k8s.io", "subjectaccessreviews")),
	}
}

// clusterRole returns a role that is aggregated into the role partOf, if that is set. Without rules, the role
// aggregates others.
func clusterRole(name, partOf string, rules ...Rule) object {
	o := object{Rules: rules, key: key{clusterRoles, "", name}, author: &clusterpb.Author{Role: access.Admin}}
	o.Metadata.Name, o.Metadata.Labels = name, map[string]string{"kubernetes.io/bootstrapping": "rbac-defaults"}
	if partOf != "" {
		o.Metadata.Labels[aggregateLabel+partOf] = "true"
	}
	if rules == nil {
		o.AggregationRule = &aggregation{[]labelSelector{{MatchLabels: map[string]string{aggregateLabel + name: "true"}}}}
	}
	return o
}

// BuiltIn returns the ClusterRoles that exist without being stored.
func BuiltIn() (documents []*clusterpb.Document) {
	for _, o := range builtIn() {
		content, _ := json.Marshal(o) // it contains only strings
		documents = append(documents, &clusterpb.Document{Resource: clusterRoles, Name: o.key.name, Content: content})
	}
	return documents
}

// IsBuiltIn reports whether a document replaces a built-in ClusterRole.
func IsBuiltIn(d *clusterpb.Document) bool {
	return d.GetResource() == clusterRoles && slices.ContainsFunc(builtIn(), func(o object) bool { return o.key.name == d.GetName() })
}
