package podspec

import (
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
	used bool
	// entries have the form NAME=VALUE.
	entries []value
	// known holds the variables defined so far, as templates. substituted counts the bytes that were read from it.
	known       map[string]string
	substituted int
}

// maxSubstituted stops the expansion of variables that refer to each other and grow exponentially.
const maxSubstituted = 4 << 20

func (e *environment) lookup(name string) (string, bool) {
	text, ok := e.known[name]
	e.substituted += len(text)
	return text, ok && e.substituted <= maxSubstituted
}

func (e *environment) set(name string, v value) {
	if strings.ContainsRune(v.text, 0) {
		e.fail("the value of the environment variable %s contains a NUL byte", name)
		return
	}
	e.known[name] = v.template()
	e.entries = append(e.entries, value{text: name + "=" + v.text, perTask: v.perTask})
	e.setField(name, v)
}

func (b *builder) addEnv(out *clusterpb.ContainerSpec, c *corev1.Container, path *field.Path) {
	env := &environment{used: len(c.EnvFrom) > 0, known: make(map[string]string)}
	for _, from := range c.EnvFrom {
		dependOn(&env.sourceSummary, from)
		data := b.read(&env.sourceSummary, envSource(from))
		for _, key := range slices.Sorted(maps.Keys(data)) {
			env.set(from.Prefix+key, value{text: string(data[key])})
		}
	}
	const indexVariable = "JOB_COMPLETION_INDEX"
	if b.indexed() && !slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == indexVariable }) {
		out.Env = append(out.Env, indexVariable+"="+names.Ordinal)
	}
	for i, e := range c.Env {
		if e.ValueFrom == nil {
			out.Env = append(out.Env, e.Name+"="+escape(e.Value))
			env.known[e.Name] = expand(escape(e.Value), env.lookup)
			continue
		}
		dependOn(&env.sourceSummary, e)
		// In Kubernetes, the last definition of a variable wins. Remove an earlier definition from the spec, because it
		// would override the environment file.
		sameName := func(entry string) bool { return strings.HasPrefix(entry, e.Name+"=") }
		overrides := slices.ContainsFunc(out.GetEnv(), sameName)
		if overrides {
			out.Env = slices.DeleteFunc(out.GetEnv(), sameName)
			dependOn(&env.sourceSummary, c.Env[:i])
		}
		v, ok := b.valueFrom(&env.sourceSummary, e.ValueFrom, c, path.Child("env").Index(i).Child("valueFrom"))
		env.used = env.used || !v.perTask
		switch {
		case v.perTask:
			out.Env = append(out.Env, e.Name+"="+v.text)
			env.known[e.Name] = v.text
		case ok:
			env.set(e.Name, v)
		case v.onNode != nil:
			env.setField(e.Name, v)
		case overrides: // an optional source is missing, so the earlier definition applies
			env.set(e.Name, generated(env.known[e.Name]))
		}
	}
	if env.used {
		out.Files = append(out.Files, b.declareEnv(env, c.Name, path.Child("env")))
	}
}

// declareEnv materializes an environment file and returns the reference that reads it.
func (b *builder) declareEnv(env *environment, container string, path *field.Path) *clusterpb.FileReference {
	f := &clusterpb.FileSpec{
		Name: names.File(b.service, "env", container), Live: b.live(&env.sourceSummary, true),
		Template: slices.ContainsFunc(env.entries, func(v value) bool { return v.perTask }),
	}
	var content []byte
	for _, entry := range env.entries {
		if f.GetTemplate() {
			entry.text = entry.template()
		}
		content = append(append(content, entry.text...), 0)
	}
	ref := b.declare(&env.sourceSummary, f, content, path)
	ref.Env = true
	b.out.NoRoll = append(b.out.NoRoll, ref.GetName())
	return ref
}

// valueFrom returns the value of a variable, or false if it has none.
func (b *builder) valueFrom(m *sourceSummary, from *corev1.EnvVarSource, c *corev1.Container, path *field.Path) (value, bool) {
	if from.FieldRef != nil {
		v := b.field(from.FieldRef, path.Child("fieldRef"))
		dependOn(m, v.text)
		return v, true
	}
	if from.ResourceFieldRef != nil {
		v, ok := b.resourceField(from.ResourceFieldRef, c, path.Child("resourceFieldRef"))
		dependOn(m, v.text)
		return v, ok
	}
	s, key := keySource(from)
	text, ok := m.key(s, b.read(m, s), key)
	return value{text: string(text)}, ok
}
