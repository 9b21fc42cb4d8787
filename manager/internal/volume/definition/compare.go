package definition

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/internal/volume/application"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/raftstore/state"
)

// maxNamed limits the variables in a description.
const maxNamed = 5

// Differences describes what a stack needs to match the definition. In another stack than the definition's, an object is
// compared with the one that has that stack's prefix. No description has the value of a secret or a variable. mayCompare
// reports whether a description may depend on the value of one of the stack's secrets, given the specs that have used it.
func (d Definition) Differences(st *state.State, target string, mayCompare func(secret string, users []*clusterpb.ServiceSpec) bool) (found []string) {
	rename := func(name string) string {
		if rest, prefixed := strings.CutPrefix(name, d.Stack()+"_"); prefixed {
			return target + "_" + rest
		}
		return name
	}
	for _, f := range d.GetObjects().GetFiles() {
		kind, name := f.GetSpec().GetKind(), f.GetSpec().GetName()
		current := rename(name)
		if d.isExternal(f) {
			current = effectiveSecret(st, target, name)
		}
		switch content, exists := contentOf(st, kind, current); {
		case kind != file.Secret:
		case d.isExternal(f) && target != d.Stack(): // nothing shows which secret the other stack uses instead
		case !exists:
			found = append(found, fmt.Sprintf("secret %s needs the value that %s had at the backup", current, name))
		case !d.isExternal(f) && !mayCompare(name, d.usersOf(name)):
			if target != d.Stack() {
				found = append(found, fmt.Sprintf("secret %s may need the value that %s had at the backup, which only an admin can compare", current, name))
			}
		case !bytes.Equal(content, f.GetContent()):
			found = append(found, fmt.Sprintf("secret %s has another value than %s had at the backup", current, name))
		}
	}
	for _, s := range d.GetObjects().GetServices() {
		name := s.GetSpec().GetName()
		live, _ := st.ServiceByName(rename(name))
		found = append(found, serviceDifferences(rename(name), &clusterpb.Service{Spec: s.GetSpec(), Images: d.GetImages()[name].GetImages()}, live)...)
	}
	return found
}

// usersOf returns the specs that mount a secret.
func (d Definition) usersOf(secret string) (users []*clusterpb.ServiceSpec) {
	isSecret := func(ref *clusterpb.FileReference) bool {
		return ref.GetKind() == file.Secret && ref.GetName() == secret
	}
	mounts := func(c *clusterpb.ContainerSpec) bool { return slices.ContainsFunc(c.GetFiles(), isSecret) }
	for _, s := range d.GetObjects().GetServices() {
		if slices.ContainsFunc(s.GetSpec().GetTask().GetContainers(), mounts) {
			users = append(users, s.GetSpec())
		}
	}
	return users
}

// serviceDifferences compares the containers of a service. live is nil if the service is not deployed.
func serviceDifferences(name string, then, live *clusterpb.Service) (found []string) {
	containers := live.GetSpec().GetTask().GetContainers()
	for _, c := range then.GetSpec().GetTask().GetContainers() {
		i := slices.IndexFunc(containers, func(other *clusterpb.ContainerSpec) bool { return other.GetName() == c.GetName() })
		if i < 0 {
			found = append(found, fmt.Sprintf("service %s is missing: it ran %s", name, c.GetImage()))
			continue
		}
		found = append(found, application.ImageDifference(name, application.ImageOf(then, c), application.ImageOf(live, containers[i]))...)
		var changed []string
		for _, variable := range c.GetEnv() {
			if key, _, _ := strings.Cut(variable, "="); !slices.Contains(containers[i].GetEnv(), variable) {
				changed = append(changed, key)
			}
		}
		if len(changed) > 0 {
			found = append(found, fmt.Sprintf("service %s had other values of %s", name, text.List(changed, maxNamed)))
		}
	}
	return found
}
