package podspec

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/template"
)

// value is either a literal text that is the same in all pods, or a template that a node expands for each task.
type value struct {
	text    string
	perTask bool
	// onNode is set if the task's node may replace the text. It has no name.
	onNode *clusterpb.PodField
}

// generated returns the value for a text that this translation has built. Only such a text can be a template; text from
// users is always literal.
func generated(text string) value { return value{text: text, perTask: template.Has(text)} }

// template returns a template that expands to v.
func (v value) template() string {
	if v.perTask {
		return v.text
	}
	return escape(v.text)
}

// escape returns a template that expands to s.
func escape(s string) string {
	if !template.Has(s) {
		return s
	}
	// Each brace is quoted, because a single brace in front of an action would start that action early.
	return strings.ReplaceAll(s, "{", `{{"{"}}`)
}

// expand replaces $(NAME) by its value and $$ by $. A reference that lookup does not find stays unchanged.
func expand(s string, lookup func(name string) (string, bool)) string {
	var out strings.Builder
	for {
		before, after, found := strings.Cut(s, "$")
		out.WriteString(before)
		if !found {
			return out.String()
		}
		name, rest, closed := strings.Cut(after, ")")
		if name, opened := strings.CutPrefix(name, "("); opened && closed {
			text, ok := lookup(name)
			if !ok {
				text = "$(" + name + ")"
			}
			out.WriteString(text)
			s = rest
			continue
		}
		out.WriteByte('$')
		s = strings.TrimPrefix(after, "$")
	}
}

// field returns a field of the pod, for the downward API.
func (b *builder) field(ref *corev1.ObjectFieldSelector, path *field.Path) value {
	if name, key, ok := strings.Cut(strings.TrimSuffix(ref.FieldPath, "']"), "['"); ok {
		return b.metadataField(name, key)
	}
	switch ref.FieldPath {
	case "metadata.name":
		return generated(b.podName())
	case "metadata.namespace":
		return value{text: b.objects.Namespace}
	case "metadata.uid":
		if b.Resource == kinds.Pods {
			return value{text: string(b.UID)}
		}
		return generated("{{.Task.ID}}")
	case "metadata.labels", "metadata.annotations":
		return b.metadataField(ref.FieldPath, "")
	case "spec.nodeName":
		return generated("{{.Node.Hostname}}")
	case "spec.serviceAccountName":
		return value{text: accountName(b.spec)}
	case "status.hostIP", "status.hostIPs":
		return generated("{{.Node.IP}}")
	case "status.podIP", "status.podIPs":
		if b.spec.HostNetwork {
			return generated("{{.Node.IP}}")
		}
		return generated("{{.Task.IP}}")
	}
	b.report.Reject(path.Child("fieldPath"), "%q is not a field of the downward API", ref.FieldPath)
	return value{}
}

// metadataField returns one of the pod's labels or annotations, or all of them if key is empty.
func (b *builder) metadataField(name, key string) value {
	all := b.metadata(name)
	v := all[key]
	if key == "" {
		v = formatMap(all)
	}
	v.onNode = &clusterpb.PodField{Kind: clusterpb.PodField_KIND_ANNOTATIONS, Key: key}
	if name == "metadata.labels" {
		v.onNode.Kind = clusterpb.PodField_KIND_LABELS
	}
	return v
}

// metadata returns the pod's "metadata.labels" or "metadata.annotations".
func (b *builder) metadata(name string) map[string]value {
	values := make(map[string]value)
	if name == "metadata.labels" {
		for key, text := range b.Labels {
			values[key] = generated(text)
		}
		return values
	}
	for key, text := range b.Template.Annotations {
		values[key] = value{text: text}
	}
	if b.indexed() {
		values[batchv1.JobCompletionIndexAnnotation] = generated(names.Ordinal)
	}
	return values
}

// indexed reports whether the pods belong to an Indexed Job.
func (b *builder) indexed() bool {
	return b.Labels[batchv1.JobCompletionIndexAnnotation] == names.Ordinal
}

// formatMap returns lines of the form KEY="VALUE".
func formatMap(values map[string]value) value {
	perTask := slices.ContainsFunc(slices.Collect(maps.Values(values)), func(v value) bool { return v.perTask })
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		line := key + "=" + strconv.Quote(values[key].text)
		if perTask && !values[key].perTask {
			line = escape(line)
		}
		lines = append(lines, line)
	}
	return value{text: strings.Join(lines, "\n"), perTask: perTask}
}

// resourceField returns a request or limit, for the downward API. It returns false for a limit that defaults to the
// node's capacity, which only the node can fill in.
func (b *builder) resourceField(ref *corev1.ResourceFieldSelector, own *corev1.Container, path *field.Path) (value, bool) {
	all := slices.Concat(b.spec.Containers, b.spec.InitContainers)
	i := slices.IndexFunc(all, func(c corev1.Container) bool { return c.Name == cmp.Or(ref.ContainerName, own.Name) })
	if i < 0 {
		b.report.Reject(path.Child("containerName"), "the pod has no container named %q", ref.ContainerName)
		return value{}, false
	}
	kind, text, _ := strings.Cut(ref.Resource, ".")
	name := corev1.ResourceName(text)
	amount := Amount(name, requests(&all[i])[name])
	if kind == "limits" {
		amount = Amount(name, all[i].Resources.Limits[name])
	}
	divisor := cmp.Or(Amount(name, ref.Divisor), Amount(name, *resource.NewQuantity(1, resource.DecimalSI)))
	capacity, hasDefault := map[string]clusterpb.PodField_Kind{
		"limits.cpu":               clusterpb.PodField_KIND_NODE_CPU,
		"limits.memory":            clusterpb.PodField_KIND_NODE_MEMORY,
		"limits.ephemeral-storage": clusterpb.PodField_KIND_NODE_STORAGE,
	}[ref.Resource]
	if amount == 0 && hasDefault {
		return value{onNode: &clusterpb.PodField{Kind: capacity, Divisor: divisor}}, false
	}
	return value{text: strconv.FormatInt((amount+divisor-1)/divisor, 10)}, true
}
