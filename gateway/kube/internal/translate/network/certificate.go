package network

import (
	"crypto/tls"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// CheckSecret rejects a Secret that would replace the certificate of a route with an unusable one. It only warns if an
// Ingress names the Secret, but does not serve it yet. set must not contain the new Secret.
func CheckSecret(secret *corev1.Secret, set *objects.Set, r *verdict.Report) {
	users := objects.Select(set, func(ingress *networkingv1.Ingress) bool {
		return !usesCertManager(ingress) && slices.ContainsFunc(ingress.Spec.TLS, func(e networkingv1.IngressTLS) bool { return e.SecretName == secret.Name })
	})
	if len(users) == 0 {
		return
	}
	switch _, err := spec.ParseKeyPair(keyPairContent(secret)); {
	case err == nil:
	case Route(set).Secrets[names.Certificate(set.Namespace, secret.Name)] != nil:
		r.Reject(field.NewPath("data"), "the Ingress %s serves this Secret, and the new content is unusable: %v", users[0].Name, err)
	default:
		r.Warn(field.NewPath("data"), "the Ingress %s cannot serve this Secret: %v", users[0].Name, err)
	}
}

func keyPairContent(secret *corev1.Secret) []byte {
	return slices.Concat(secret.Data[corev1.TLSCertKey], []byte("\n"), secret.Data[corev1.TLSPrivateKeyKey])
}

// NeedsRepair reports whether a certificate is usable only after [spec.RepairPEM].
func NeedsRepair(f *clusterpb.DeclaredFile) bool {
	_, err := tls.X509KeyPair(f.GetContent(), f.GetContent())
	return err != nil
}

// defectOf returns the end of a message about a Secret that has no usable certificate, or "" if the Secret is missing.
func defectOf(set *objects.Set, name string) string {
	if secret := objects.Get[*corev1.Secret](set, name); secret != nil {
		if _, err := spec.ParseKeyPair(keyPairContent(secret)); err != nil {
			return " (" + err.Error() + ")"
		}
	}
	return ""
}

// OrderedWildcards returns the names of the Services with a route that orders a wildcard certificate.
func (out *Routing) OrderedWildcards() (services []string) {
	isOrdered := func(r *clusterpb.Route) bool {
		return r.GetTls() == clusterpb.Route_TLS_AUTO && strings.HasPrefix(r.GetHost(), "*")
	}
	for name, routes := range out.Routes {
		if slices.ContainsFunc(routes, isOrdered) {
			services = append(services, name)
		}
	}
	return services
}
