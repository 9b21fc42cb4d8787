package spec

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

// Expand returns the task with the templates in its hostname, environment and mounts expanded, or
// the task itself if it has none. The node ID comes from the task. Only the first container is
// expanded. See [pod.Narrow] for the others.
//
// It returns an invalid argument if a template cannot be expanded or yields an invalid hostname or
// mount. Errors quote only the invalid part of an environment variable.
func Expand(t *clusterpb.Task, node template.Node) (*clusterpb.Task, error) {
	if !hasTemplates(t.GetSpec()) {
		return t, nil
	}
	t = proto.CloneOf(t)
	e := template.New(valuesOf(t, node))
	var err error
	if t.Spec.Hostname, err = e.Expand(t.GetSpec().GetHostname()); err != nil {
		return nil, fmt.Errorf("hostname: %w", err)
	}
	if err := validateHostname(t.GetSpec().GetHostname()); err != nil {
		return nil, err
	}
	env := pod.Main(t.GetSpec()).GetEnv()
	for i, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		if value, err = e.Expand(value); err != nil {
			return nil, &envError{i, err}
		}
		if env[i] = name + "=" + value; len(env[i]) > text.MaxWord {
			return nil, &envError{i, invalid("its template expands to %d bytes, at most %d are allowed", len(env[i]), text.MaxWord)}
		}
	}
	for _, m := range pod.Main(t.GetSpec()).GetMounts() {
		if err := expandMount(m, e); err != nil {
			return nil, err
		}
	}
	return t, validateMounts(pod.Main(t.GetSpec()))
}

// Hostname returns the hostname in a task's spec as node n expands it. It returns "" if the spec has none, if
// the template fails, or if the template needs the node and n is nil.
func Hostname(t *clusterpb.Task, n *clusterpb.Node) string {
	name := t.GetSpec().GetHostname()
	if !template.Has(name) {
		return name
	}
	if n == nil && strings.Contains(name, ".Node.") {
		return ""
	}
	d := n.GetDescription()
	platform := template.Platform{OS: d.GetPlatform().GetOs(), Architecture: constraint.Uname(d.GetPlatform().GetArchitecture())}
	name, err := template.New(valuesOf(t, template.Node{Hostname: d.GetHostname(), Platform: platform})).Expand(name)
	if err != nil || validateHostname(name) != nil {
		return "" // the task's node reports the error
	}
	return name
}

// envError identifies a variable by its position, because task statuses must reveal neither the values nor the names of
// environment variables.
type envError struct {
	at  int
	err error
}

func (e *envError) Error() string { return fmt.Sprintf("environment variable %d: %v", e.at+1, e.err) }
func (e *envError) Unwrap() error { return e.err }

// NamesLabels reports whether any template, including those in the task's secrets and configs, may
// reference the service's labels.
func NamesLabels(t *clusterpb.TaskSpec, files []*clusterpb.ResolvedFile) bool {
	return slices.ContainsFunc(files, (*clusterpb.ResolvedFile).GetTemplate) || anyTemplate(t, func(s string) bool { return strings.Contains(s, ".Service.Labels") })
}

func hasTemplates(t *clusterpb.TaskSpec) bool { return anyTemplate(t, template.Has) }

// anyTemplate reports whether the predicate is true for any string that may contain a template.
func anyTemplate(t *clusterpb.TaskSpec, is func(string) bool) bool {
	return is(t.GetHostname()) || is(tagTemplate(t)) ||
		slices.ContainsFunc(t.GetContainers(), func(c *clusterpb.ContainerSpec) bool { return slices.ContainsFunc(c.GetEnv(), is) }) ||
		slices.ContainsFunc(pod.Mounts(t), func(m *clusterpb.Mount) bool { return anyText(m, is) })
}

func valuesOf(t *clusterpb.Task, node template.Node) template.Values {
	node.ID = t.GetNodeId()
	return template.Values{
		Service: template.Service{ID: t.GetServiceId(), Name: t.GetServiceName(), Labels: t.GetServiceLabels()},
		Node:    node,
		Task:    template.Task{ID: pod.TaskID(t.GetId()), Name: pod.Name(t), Slot: pod.Slot(t)},
	}
}

// example returns a hypothetical task of the service, and its node.
func example(s *clusterpb.ServiceSpec) (*clusterpb.Task, template.Node) {
	const id = "0123456789abcdefghijklmno"
	t := &clusterpb.Task{
		Id: id, ServiceId: id, NodeId: id, Slot: 1, ServiceName: s.GetName(), ServiceLabels: s.GetLabels(), Spec: s.GetTask(),
	}
	if IsGlobal(s) {
		t.SlotNodeId = id
	}
	return t, template.Node{Hostname: "node", Platform: template.Platform{OS: "linux", Architecture: "x86_64"}}
}

// validateTemplates expands the templates for an example task, so that errors are reported before
// any task exists. It also validates the expanded mounts.
func validateTemplates(s *clusterpb.ServiceSpec) error {
	t, err := Expand(example(s))
	if of := (*envError)(nil); errors.As(err, &of) { // the author of the spec may see the variable's name
		name, _, _ := strings.Cut(pod.Main(s.GetTask()).GetEnv()[of.at], "=")
		return fmt.Errorf("environment variable %s: %w", text.Quote(name), of.err)
	}
	if err != nil {
		return err
	}
	return validateMounts(pod.Main(t.GetSpec()))
}

// validateHostname rejects an invalid hostname. An empty hostname defaults to the task's ID.
func validateHostname(h string) error {
	if h == "" {
		return nil
	}
	return validatePattern("hostname", hostname, maxHostname, "1 to 63 letters, digits, hyphens and dots", h)
}
