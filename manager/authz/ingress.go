package authz

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubeaccess"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const ingresses = "ingresses"

// ingressRules describes the requests that an Ingress matches.
type ingressRules struct {
	// external is set if another controller serves the Ingress.
	external bool
	paths    []hostPath
}

type hostPath struct{ host, path string }

// parseIngress returns no paths for a nil or malformed document.
func parseIngress(d *clusterpb.Document) ingressRules {
	var ingress struct {
		Metadata struct{ Annotations map[string]string }
		Spec     struct {
			DefaultBackend *struct{}
			Rules          []struct {
				Host string
				HTTP struct{ Paths []struct{ Path string } }
			}
		}
	}
	if json.Unmarshal(d.GetContent(), &ingress) != nil {
		return ingressRules{}
	}
	rules := ingressRules{external: ingress.Metadata.Annotations[kubeaccess.ExternalClass] != ""}
	if ingress.Spec.DefaultBackend != nil && rules.external { // most controllers apply it to all hosts
		rules.paths = append(rules.paths, hostPath{host: spec.AnyHost})
	}
	for _, rule := range ingress.Spec.Rules {
		host := cmp.Or(rule.Host, spec.AnyHost)
		rules.paths = append(rules.paths, hostPath{host: host})
		for _, p := range rule.HTTP.Paths {
			rules.paths = append(rules.paths, hostPath{host, p.Path})
		}
	}
	return rules
}

func (r ingressRules) overlaps(host string) bool {
	return slices.ContainsFunc(r.paths, func(p hostPath) bool {
		return p.host != spec.AnyHost && (p.host == host || p.host == spec.Wildcard(host) || spec.Wildcard(p.host) == host)
	})
}

// checkIngresses applies the rule of [Scope.claimHost] to the paths of Ingresses. A path may have no route, because another
// controller serves it, or because an older Ingress does until an admin deletes that one. Like [Scope.checkRoutes],
// checkIngresses does not check a path that the Ingress already has, so an admin can share a host with a team.
func (s *Scope) checkIngresses(r *kubepb.WriteDocumentsRequest) error {
	if access.AllowsAll(s.user, access.UpdateService) {
		return nil
	}
	return checkEach(r.GetPut(), func(d *clusterpb.Document) error {
		if d.GetResource() != ingresses {
			return nil
		}
		stored, _ := state.Document(s.st, state.DocumentID(r.GetStack(), d))
		was, next := parseIngress(stored), parseIngress(d)
		var hosts []string
		for _, p := range next.paths {
			if was.external != next.external || !slices.Contains(was.paths, p) {
				hosts = append(hosts, p.host)
			}
		}
		slices.Sort(hosts)
		return s.claimIngressHosts(slices.Compact(hosts), next.external)
	})
}

// claimIngressHosts checks the hosts on which an Ingress gets new paths. An Ingress of muster's own class is compared
// with the external Ingresses too, because controllers also serve Ingresses that name no class.
func (s *Scope) claimIngressHosts(hosts []string, external bool) error {
	if len(hosts) == 0 {
		return nil
	}
	for d := range state.DocumentsOf(s.st, ingresses) {
		if access.Allows(s.user, access.UpdateService, access.Stack(d.GetStack())) {
			continue
		}
		other := parseIngress(d)
		if i := slices.IndexFunc(hosts, other.overlaps); i >= 0 && (external || other.external) {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
				"permission denied: host %s overlaps with an Ingress outside the scope of user %s", hosts[i], s.user.GetName()))
		}
	}
	return checkEach(hosts, func(host string) error { return s.claimHost("", host) })
}
