package podspec

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// environment is a container's environment file. It contains all values that can change without a change of the pod
// template. These include the labels and annotations of a bare Pod.
type environment struct {
	sourceSummary
	used    bool
	content []byte
}

func (e *environment) set(name string, text []byte) {
	if bytes.IndexByte(text, 0) >= 0 {
		e.fail("the value of the environment variable %s contains a NUL byte", name)
		return
	}
	e.content = append(append(append(e.content, name+"="...), text...), 0)
}

func (b *builder) addEnv(out *clusterpb.ContainerSpec, c *corev1.Container, path *field.Path) {
	env := &environment{used: len(c.EnvFrom) > 0}
	for _, from := range c.EnvFrom {
		data := b.read(&env.sourceSummary, envSource(from))
		for _, key := range slices.Sorted(maps.Keys(data)) {
			env.set(from.Prefix+key, data[key])
		}
	}
	const indexVariable = "JOB_COMPLETION_INDEX"
	if b.indexed() && !slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == indexVariable }) {
		out.Env = append(out.Env, indexVariable+"="+names.Ordinal)
	}
	for i, e := range c.Env {
		if e.ValueFrom == nil {
			out.Env = append(out.Env, e.Name+"="+escape(e.Value))
			continue
		}
		// In Kubernetes, the last definition of a variable wins. Remove an earlier definition from the spec, because it
		// would override the environment file.
		out.Env = slices.DeleteFunc(out.GetEnv(), func(entry string) bool { return strings.HasPrefix(entry, e.Name+"=") })
		v, ok := b.valueFrom(&env.sourceSummary, e.ValueFrom, c, path.Child("env").Index(i).Child("valueFrom"))
		if v.perTask {
			out.Env = append(out.Env, e.Name+"="+v.text)
			continue
		}
		if env.used = true; ok {
			env.set(e.Name, []byte(v.text))
		}
	}
	if env.used {
		ref := b.declare(&env.sourceSummary, &clusterpb.FileSpec{Name: names.File(b.service, "env", c.Name)}, env.content, path.Child("env"))
		ref.Env = true
		out.Files = append(out.Files, ref)
		b.out.NoRoll = append(b.out.NoRoll, ref.GetName())
	}
}

// valueFrom returns the value of a variable, or false if it has none.
func (b *builder) valueFrom(m *sourceSummary, from *corev1.EnvVarSource, c *corev1.Container, path *field.Path) (value, bool) {
	if from.FieldRef != nil {
		return b.field(from.FieldRef, path.Child("fieldRef")), true
	}
	if from.ResourceFieldRef != nil {
		return b.resourceField(from.ResourceFieldRef, c, path.Child("resourceFieldRef"))
	}
	s, key := keySource(from)
	text, ok := m.key(s, b.read(m, s), key)
	return value{text: string(text)}, ok
}
