package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/network"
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

// Hostname returns the hostname in a task's spec as node n expands it. It returns "" if the spec has no hostname,
// if the template fails, or if the template needs the node and n is nil.
func Hostname(t *clusterpb.Task, n *clusterpb.Node) string {
	name := t.GetSpec().GetHostname()
	if !template.Has(name) {
		return name
	}
	if n == nil && strings.Contains(name, ".Node.") {
		return ""
	}
	name, err := template.New(valuesOf(t, nodeValues(n))).Expand(name)
	if err != nil || validateHostname(name) != nil {
		return "" // the task's node reports the error
	}
	return name
}

// ExpandText expands the templates in s for a task on node n.
func ExpandText(s string, t *clusterpb.Task, n *clusterpb.Node) (string, error) {
	return template.New(valuesOf(t, nodeValues(n))).Expand(s)
}

// TaskLabels returns the labels by which selectors match a task of service s on node n. These are the labels in the
// task's spec, with their templates expanded, plus the service's task labels. The service's task labels take
// precedence. s and n may be nil. A label whose template fails is omitted. The result must not be modified.
func TaskLabels(s *clusterpb.ServiceSpec, t *clusterpb.Task, n *clusterpb.Node) map[string]string {
	own := t.GetSpec().GetLabels()
	if edited := t.GetMetadata(); edited != nil {
		own = edited.GetLabels()
	}
	if len(own) == 0 {
		return s.GetTaskLabels()
	}
	labels := maps.Clone(own)
	for key, value := range own {
		if !template.Has(value) {
			continue
		}
		var err error
		if labels[key], err = template.New(valuesOf(t, nodeValues(n))).Expand(value); err != nil {
			delete(labels, key)
		}
	}
	maps.Copy(labels, s.GetTaskLabels())
	return labels
}

// nodeValues returns the template data of a node, which may be nil.
func nodeValues(n *clusterpb.Node) template.Node {
	d := n.GetDescription()
	platform := template.Platform{OS: d.GetPlatform().GetOs(), Architecture: constraint.Uname(d.GetPlatform().GetArchitecture())}
	return template.Node{Hostname: d.GetHostname(), Platform: platform, IP: d.GetDataAddr()}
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
	return is(t.GetHostname()) || is(tagTemplate(t)) || slices.ContainsFunc(slices.Collect(maps.Values(t.GetLabels())), is) ||
		slices.ContainsFunc(t.GetContainers(), func(c *clusterpb.ContainerSpec) bool { return slices.ContainsFunc(c.GetEnv(), is) }) ||
		slices.ContainsFunc(pod.Mounts(t), func(m *clusterpb.Mount) bool { return anyText(m, is) })
}

func valuesOf(t *clusterpb.Task, node template.Node) template.Values {
	node.ID = t.GetNodeId()
	return template.Values{
		Service: template.Service{ID: t.GetServiceId(), Name: t.GetServiceName(), Labels: t.GetServiceLabels()},
		Node:    node,
		Task: template.Task{
			ID: pod.TaskID(t.GetId()), Name: pod.Name(t), Slot: pod.Slot(t), ShortID: pod.ShortID(t),
			Ordinal: strconv.FormatUint(uint64(max(t.GetSlot(), 1)-1), 10), Run: strconv.FormatUint(t.GetRun(), 10),
			IP: taskIP(t, node),
		},
	}
}

// taskIP returns a task's first address, or "" if it has none. On the host network, taskIP returns the node's
// address.
func taskIP(t *clusterpb.Task, node template.Node) string {
	if network.Instead(t.GetSpec()) == network.Host {
		return node.IP
	}
	return cmp.Or(network.Known(t.GetAttachments())...)
}

// example returns a hypothetical task of the service, and its node.
func example(s *clusterpb.ServiceSpec) (*clusterpb.Task, template.Node) {
	const id = "0123456789abcdefghijklmno"
	t := &clusterpb.Task{
		Id: id, ServiceId: id, NodeId: id, Slot: 1, ServiceName: s.GetName(), ServiceLabels: s.GetLabels(), Spec: s.GetTask(),
		Attachments: []*clusterpb.Attachment{{Addresses: []string{"192.0.2.2"}}},
	}
	if IsGlobal(s) {
		t.SlotNodeId = id
	}
	return t, template.Node{Hostname: "node", IP: "192.0.2.1", Platform: template.Platform{OS: "linux", Architecture: "x86_64"}}
}

// validateTemplates expands the templates for an example task, so that errors are reported before
// any task exists. It also validates the expanded mounts.
func validateTemplates(s *clusterpb.ServiceSpec) error {
	t, err := Expand(example(s))
	// Name the variable here, because this error goes to the author of the spec.
	if of := (*envError)(nil); errors.As(err, &of) {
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
