package podspec

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/internal/image/logins"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

func (b *builder) addImage(out *clusterpb.ContainerSpec, c *corev1.Container, at *field.Path) {
	out.Image = c.Image
	switch c.ImagePullPolicy {
	case corev1.PullAlways:
		out.Pull = clusterpb.ContainerSpec_PULL_ALWAYS
	case corev1.PullNever:
		out.Pull = clusterpb.ContainerSpec_PULL_NEVER
	default:
	}
	ref, err := image.Parse(c.Image)
	if err != nil {
		b.report.Check(at.Child("image"), err)
		return
	}
	out.RegistryAuth = logins.Join(b.matchingLogins(ref))
}

// matchingLogins returns the distinct logins for an image in all pull secrets. As in the kubelet, the most specific
// come first, and the order of the secrets breaks ties.
func (b *builder) matchingLogins(ref image.Ref) (list []credential.Login) {
	var matches []scopedLogin
	for _, secret := range pullSecrets(b.spec, b.objects) {
		matches = append(matches, findLogins(objects.Get[*corev1.Secret](b.objects, secret.Name), ref)...)
	}
	slices.SortStableFunc(matches, func(x, y scopedLogin) int { return len(y.scope) - len(x.scope) })
	for _, m := range matches {
		if !slices.Contains(list, m.login) {
			list = append(list, m.login)
		}
	}
	return list
}

// pullSecrets returns the pod's imagePullSecrets, or else those of its ServiceAccount.
func pullSecrets(spec *corev1.PodSpec, set *objects.Set) []corev1.LocalObjectReference {
	if account := objects.Get[*corev1.ServiceAccount](set, accountName(spec)); account != nil && len(spec.ImagePullSecrets) == 0 {
		return account.ImagePullSecrets
	}
	return spec.ImagePullSecrets
}

func accountName(spec *corev1.PodSpec) string {
	return cmp.Or(spec.ServiceAccountName, spec.DeprecatedServiceAccount, "default") //nolint:staticcheck // clients still write the alias
}

// dockerLogin is an entry of Docker's config.json.
type dockerLogin struct {
	Username      string `json:"username"`
	Password      string `json:"password"`
	Auth          string `json:"auth"`
	IdentityToken string `json:"identitytoken"`
}

// scopedLogin is a login with the result of loginScope for its key.
type scopedLogin struct {
	scope string
	login credential.Login
}

// findLogins returns the logins for an image in a pull secret. The secret may be nil.
func findLogins(secret *corev1.Secret, ref image.Ref) (matches []scopedLogin) {
	var config struct {
		Auths map[string]dockerLogin `json:"auths"`
	}
	if secret == nil ||
		json.Unmarshal(secret.Data[corev1.DockerConfigJsonKey], &config) != nil && json.Unmarshal(secret.Data[corev1.DockerConfigKey], &config.Auths) != nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(config.Auths)) {
		if !inScope(loginScope(key), ref) {
			continue
		}
		entry := config.Auths[key]
		if pair, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(entry.Auth), "=")); err == nil && len(pair) > 0 {
			entry.Username, entry.Password, _ = strings.Cut(string(pair), ":")
		}
		login := credential.Login{Username: entry.Username, Password: entry.Password, IdentityToken: entry.IdentityToken, ServerAddress: ref.Registry()}
		matches = append(matches, scopedLogin{loginScope(key), login})
	}
	return matches
}

// loginScope returns a key of config.json as HOST[/PATH]. HOST may contain wildcards.
func loginScope(key string) string {
	host, prefix, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://"), "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		host = "docker.io"
	}
	if version, rest, _ := strings.Cut(prefix, "/"); version == "v1" || version == "v2" {
		prefix = rest
	}
	return path.Join(host, prefix)
}

func inScope(scope string, ref image.Ref) bool {
	host, prefix, _ := strings.Cut(scope, "/")
	// A wildcard matches within one DNS label.
	sameHost, _ := path.Match(strings.ReplaceAll(host, ".", "/"), strings.ReplaceAll(ref.Registry(), ".", "/"))
	return sameHost && strings.HasPrefix(ref.Repository+"/", path.Join(ref.Registry(), prefix)+"/")
}
