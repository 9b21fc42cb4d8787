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
	for _, secret := range pullSecrets(b.spec, b.objects) {
		if login, ok := findLogin(objects.Get[*corev1.Secret](b.objects, secret.Name), ref); ok {
			out.RegistryAuth = login.Header()
			return
		}
	}
}

// pullSecrets returns the pod's imagePullSecrets, or else those of its ServiceAccount.
func pullSecrets(spec *corev1.PodSpec, set *objects.Set) []corev1.LocalObjectReference {
	if account := objects.Get[*corev1.ServiceAccount](set, accountName(spec)); account != nil && len(spec.ImagePullSecrets) == 0 {
		return account.ImagePullSecrets
	}
	return spec.ImagePullSecrets
}

func accountName(spec *corev1.PodSpec) string {
	return cmp.Or(spec.ServiceAccountName, spec.DeprecatedServiceAccount, "default")
}

// dockerLogin is an entry of Docker's config.json.
type dockerLogin struct {
	Username      string `json:"username"`
	Password      string `json:"password"`
	Auth          string `json:"auth"`
	IdentityToken string `json:"identitytoken"`
}

// findLogin returns the most specific login for an image in a pull secret. The secret may be nil.
func findLogin(secret *corev1.Secret, ref image.Ref) (credential.Login, bool) {
	var config struct {
		Auths map[string]dockerLogin `json:"auths"`
	}
	if secret == nil ||
		json.Unmarshal(secret.Data[corev1.DockerConfigJsonKey], &config) != nil && json.Unmarshal(secret.Data[corev1.DockerConfigKey], &config.Auths) != nil {
		return credential.Login{}, false
	}
	keys := slices.Sorted(maps.Keys(config.Auths))
	slices.SortStableFunc(keys, func(a, b string) int { return len(loginScope(b)) - len(loginScope(a)) })
	for _, key := range keys {
		if !inScope(loginScope(key), ref) {
			continue
		}
		entry := config.Auths[key]
		if pair, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(entry.Auth), "=")); err == nil && len(pair) > 0 {
			entry.Username, entry.Password, _ = strings.Cut(string(pair), ":")
		}
		return credential.Login{Username: entry.Username, Password: entry.Password, IdentityToken: entry.IdentityToken, ServerAddress: ref.Registry()}, true
	}
	return credential.Login{}, false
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
