package podspec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// source is a reference to a ConfigMap or Secret.
type source struct {
	resource, name string
	optional       bool
}

func (s source) String() string {
	if s.resource == kinds.Secrets {
		return fmt.Sprintf("secret %q", s.name)
	}
	return fmt.Sprintf("configmap %q", s.name)
}

func envSource(from corev1.EnvFromSource) source {
	if ref := from.SecretRef; ref != nil {
		return source{kinds.Secrets, ref.Name, isTrue(ref.Optional)}
	}
	ref := cmp.Or(from.ConfigMapRef, &corev1.ConfigMapEnvSource{})
	return source{kinds.ConfigMaps, ref.Name, isTrue(ref.Optional)}
}

// keySource returns the ConfigMap or Secret that a variable reads, and the key. If the variable uses the downward API,
// the source's name is empty.
func keySource(from *corev1.EnvVarSource) (s source, key string) {
	if ref := from.SecretKeyRef; ref != nil {
		return source{kinds.Secrets, ref.Name, isTrue(ref.Optional)}, ref.Key
	}
	ref := cmp.Or(from.ConfigMapKeyRef, &corev1.ConfigMapKeySelector{})
	return source{kinds.ConfigMaps, ref.Name, isTrue(ref.Optional)}, ref.Key
}

// projectionSource returns the source of a projection and its items. If the projection uses the downward API, the
// source's name is empty.
func projectionSource(p corev1.VolumeProjection) (source, []corev1.KeyToPath) {
	if ref := p.Secret; ref != nil {
		return source{kinds.Secrets, ref.Name, isTrue(ref.Optional)}, ref.Items
	}
	ref := cmp.Or(p.ConfigMap, &corev1.ConfigMapProjection{})
	return source{kinds.ConfigMaps, ref.Name, isTrue(ref.Optional)}, ref.Items
}

// sourceSummary describes the sources of one secret or config.
type sourceSummary struct {
	// secret is set if any source is a Secret.
	secret bool
	// missing is the first reason why the content is incomplete.
	missing string
	// binary is set if the binaryData of ConfigMaps is included. Environment variables cannot read binaryData.
	binary bool
	// definition lists the parts of the pod template on which the content depends.
	definition []string
	// fields are the values that the node completes.
	fields []*clusterpb.PodField
}

// dependOn adds a part of the pod template to a file's definition.
func dependOn[T any](m *sourceSummary, part T) {
	text, _ := json.Marshal(part) // cannot fail for a decoded object
	m.definition = append(m.definition, string(text))
}

// setField records whether the node completes the variable or file with that name.
func (m *sourceSummary) setField(name string, v value) {
	m.fields = slices.DeleteFunc(m.fields, func(f *clusterpb.PodField) bool { return f.GetName() == name })
	if v.onNode != nil {
		f := proto.CloneOf(v.onNode)
		f.Name = name
		m.fields = append(m.fields, f)
	}
}

// live returns the settings with which existing pods get a file's new content.
func (b *builder) live(m *sourceSummary, atStart bool) *clusterpb.LiveFile {
	definition := m.definition
	if b.Resource == kinds.Pods { // it has only one template, but its labels and annotations change
		definition = []string{string(b.UID)}
	}
	return &clusterpb.LiveFile{Source: names.Hash(definition...), AtStart: atStart, Fields: m.fields}
}

func (m *sourceSummary) fail(format string, args ...any) {
	m.missing = cmp.Or(m.missing, fmt.Sprintf(format, args...))
}

// key returns one value of a source's data.
func (m *sourceSummary) key(s source, data map[string][]byte, key string) ([]byte, bool) {
	text, ok := data[key]
	if !ok && !s.optional {
		m.fail("%s has no key %q", s, key)
	}
	return text, ok
}

// read returns the data of a source, or nil if it does not exist.
func (b *builder) read(m *sourceSummary, s source) map[string][]byte {
	if b.isRootCA(s) {
		return map[string][]byte{kubename.RootCAKey: []byte(b.objects.RootCA)}
	}
	if s.resource == kinds.Secrets {
		m.secret = true
		if secret := objects.Get[*corev1.Secret](b.objects, s.name); secret != nil {
			return secret.Data
		}
	} else if config := objects.Get[*corev1.ConfigMap](b.objects, s.name); config != nil {
		data := make(map[string][]byte)
		for key, text := range config.Data {
			data[key] = []byte(text)
		}
		for key, content := range config.BinaryData {
			if m.binary {
				data[key] = content
			}
		}
		return data
	}
	if !s.optional {
		m.fail("%s not found", s)
	}
	return nil
}

// declare adds a secret or config to the translation, and returns a reference to it. If a source is missing, the pods
// are blocked, and an existing file keeps its content.
func (b *builder) declare(m *sourceSummary, f *clusterpb.FileSpec, content []byte, path *field.Path) *clusterpb.FileReference {
	f.Kind, f.Labels = file.Config, names.Labels(b.objects.Namespace, b.Resource, b.Name)
	if m.secret {
		f.Kind = file.Secret
	}
	ref := &clusterpb.FileReference{Kind: f.GetKind(), Name: f.GetName()}
	if m.missing != "" {
		b.block("%s", m.missing)
		if slices.ContainsFunc(Files(b.Live), func(live *clusterpb.FileReference) bool { return SameFile(live, ref) }) {
			return ref
		}
	}
	b.report.Check(path, spec.ValidateFile(f, content))
	b.out.Files = append(b.out.Files, &clusterpb.DeclaredFile{Spec: f, Content: content})
	return ref
}

// Files returns the references of all containers to secrets and configs.
func Files(t *clusterpb.TaskSpec) (refs []*clusterpb.FileReference) {
	for _, c := range t.GetContainers() {
		refs = append(refs, c.GetFiles()...)
	}
	return refs
}

// SameFile reports whether two references name the same secret or config.
func SameFile(a, b *clusterpb.FileReference) bool {
	return a.GetKind() == b.GetKind() && a.GetName() == b.GetName()
}

// Uses reports whether the translation of a pod reads the given ConfigMap, Secret, PersistentVolumeClaim or
// ServiceAccount.
func Uses(pod *corev1.PodSpec, set *objects.Set, resource, name string) bool {
	sources := []source{{resource: kinds.ServiceAccounts, name: accountName(pod)}}
	for _, secret := range pullSecrets(pod, set) {
		sources = append(sources, source{resource: kinds.Secrets, name: secret.Name})
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, from := range c.EnvFrom {
			sources = append(sources, envSource(from))
		}
		for _, e := range c.Env {
			if e.ValueFrom != nil {
				s, _ := keySource(e.ValueFrom)
				sources = append(sources, s)
			}
		}
	}
	for _, v := range pod.Volumes {
		if claim := v.PersistentVolumeClaim; claim != nil {
			sources = append(sources, source{resource: kinds.PersistentVolumeClaims, name: claim.ClaimName})
		}
		if projected := asProjected(v.VolumeSource); projected != nil {
			for _, p := range projected.Sources {
				s, _ := projectionSource(p)
				sources = append(sources, s)
			}
		}
	}
	return slices.ContainsFunc(sources, func(s source) bool { return s.resource == resource && s.name == name })
}
