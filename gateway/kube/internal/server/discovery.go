package server

import (
	"net/http"
	"runtime"
	"slices"
	"strings"

	discoveryv2 "k8s.io/api/apidiscovery/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/version"
)

const (
	// minorVersion is the Kubernetes release whose API types are linked.
	minorVersion = "38"
	gitVersion   = "v1." + minorVersion + ".0+muster"

	aggregatedType = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
)

func serverVersion() *version.Info {
	return &version.Info{
		Major: "1", Minor: minorVersion, GitVersion: gitVersion,
		GoVersion: runtime.Version(), Compiler: runtime.Compiler, Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// serveDiscovery serves the paths that end before the name of a resource.
func serveDiscovery(w http.ResponseWriter, r *http.Request, path string) error {
	if r.Method != http.MethodGet {
		return newStatus(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed, "the server does not allow this method on the requested resource")
	}
	groupVersion, _, hasVersion := splitPath(path)
	groups := apiGroups()
	switch {
	case path == "":
		return writeJSON(w, http.StatusOK, &metav1.RootPaths{Paths: []string{"/api", "/apis", "/healthz", "/livez", "/openapi/v2", "/openapi/v3", "/readyz", "/version"}})
	case (path == "/api" || path == "/apis") && acceptsAggregated(r):
		w.Header().Set("Content-Type", aggregatedType)
		return writeJSON(w, http.StatusOK, aggregatedDiscovery(path == "/api"))
	case path == "/api":
		return writeJSON(w, http.StatusOK, &metav1.APIVersions{
			TypeMeta: metav1.TypeMeta{Kind: "APIVersions"}, Versions: []string{"v1"},
			ServerAddressByClientCIDRs: []metav1.ServerAddressByClientCIDR{},
		})
	case path == "/apis":
		return writeJSON(w, http.StatusOK, &metav1.APIGroupList{TypeMeta: v1Type("APIGroupList"), Groups: groups[1:]})
	case hasVersion && len(resourcesOf(groupVersion)) > 0:
		return writeJSON(w, http.StatusOK, resourceList(groupVersion))
	}
	for _, group := range groups {
		if path == "/apis/"+group.Name {
			group.TypeMeta = v1Type("APIGroup")
			return writeJSON(w, http.StatusOK, &group)
		}
	}
	return pathNotFound()
}

func v1Type(kind string) metav1.TypeMeta { return metav1.TypeMeta{APIVersion: "v1", Kind: kind} }

func acceptsAggregated(r *http.Request) bool {
	return slices.ContainsFunc(acceptedJSON(r), func(params map[string]string) bool {
		return params["as"] == "APIGroupDiscoveryList" && params["v"] == "v2"
	})
}

// apiGroups returns the groups in order of priority, starting with the core group.
func apiGroups() (groups []metav1.APIGroup) {
	for _, r := range resources {
		v := metav1.GroupVersionForDiscovery{GroupVersion: r.GroupVersion().String(), Version: r.Version}
		switch i := slices.IndexFunc(groups, func(g metav1.APIGroup) bool { return g.Name == r.Group }); {
		case i < 0:
			groups = append(groups, metav1.APIGroup{Name: r.Group, Versions: []metav1.GroupVersionForDiscovery{v}, PreferredVersion: v})
		case !slices.Contains(groups[i].Versions, v):
			groups[i].Versions = append(groups[i].Versions, v)
		}
	}
	return groups
}

func resourcesOf(groupVersion schema.GroupVersion) []apiResource {
	return slices.DeleteFunc(slices.Clone(resources), func(r apiResource) bool { return r.GroupVersion() != groupVersion })
}

func resourceList(groupVersion schema.GroupVersion) *metav1.APIResourceList {
	list := &metav1.APIResourceList{TypeMeta: v1Type("APIResourceList"), GroupVersion: groupVersion.String()}
	for _, r := range resourcesOf(groupVersion) {
		list.APIResources = append(list.APIResources, metav1.APIResource{
			Name: r.Plural, SingularName: r.Singular(), Namespaced: r.Namespaced, Kind: r.Kind,
			Verbs: r.verbs(""), ShortNames: r.ShortNames, Categories: r.Categories,
		})
		for _, name := range r.Subresources {
			kind := r.kindOf(name)
			sub := metav1.APIResource{Name: r.Plural + "/" + name, Namespaced: r.Namespaced, Kind: kind.Kind, Verbs: r.verbs(name)}
			if kind.GroupVersion() != groupVersion {
				sub.Group, sub.Version = kind.Group, kind.Version
			}
			list.APIResources = append(list.APIResources, sub)
		}
	}
	return list
}

// aggregatedDiscovery describes either the core group or all other groups.
func aggregatedDiscovery(core bool) *discoveryv2.APIGroupDiscoveryList {
	list := &discoveryv2.APIGroupDiscoveryList{TypeMeta: metav1.TypeMeta{APIVersion: discoveryv2.SchemeGroupVersion.String(), Kind: "APIGroupDiscoveryList"}}
	for _, g := range apiGroups() {
		if core != (g.Name == "") {
			continue
		}
		group := discoveryv2.APIGroupDiscovery{ObjectMeta: metav1.ObjectMeta{Name: g.Name}}
		for _, v := range g.Versions {
			described := discoveryv2.APIVersionDiscovery{Version: v.Version, Freshness: discoveryv2.DiscoveryFreshnessCurrent}
			for _, r := range resourcesOf(schema.GroupVersion{Group: g.Name, Version: v.Version}) {
				described.Resources = append(described.Resources, describeResource(r))
			}
			group.Versions = append(group.Versions, described)
		}
		list.Items = append(list.Items, group)
	}
	return list
}

func describeResource(r apiResource) discoveryv2.APIResourceDiscovery {
	described := discoveryv2.APIResourceDiscovery{
		Resource: r.Plural, ResponseKind: new(metav1.GroupVersionKind(r.GroupVersionKind)), Scope: discoveryv2.ScopeCluster,
		SingularResource: r.Singular(), Verbs: r.verbs(""), ShortNames: r.ShortNames, Categories: r.Categories,
	}
	if r.Namespaced {
		described.Scope = discoveryv2.ScopeNamespace
	}
	for _, name := range r.Subresources {
		described.Subresources = append(described.Subresources, discoveryv2.APISubresourceDiscovery{
			Subresource: name, ResponseKind: new(metav1.GroupVersionKind(r.kindOf(name))), Verbs: r.verbs(name),
		})
	}
	return described
}

// acceptedJSON returns the parameters of each Accept header entry that permits JSON, in order.
func acceptedJSON(r *http.Request) (accepted []map[string]string) {
	for entry := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		parts := strings.Split(entry, ";")
		if !slices.Contains([]string{"", "*/*", "application/*", "application/json"}, strings.TrimSpace(parts[0])) {
			continue
		}
		params := make(map[string]string)
		for _, param := range parts[1:] {
			key, value, _ := strings.Cut(strings.TrimSpace(param), "=")
			params[key] = value
		}
		accepted = append(accepted, params)
	}
	return accepted
}
