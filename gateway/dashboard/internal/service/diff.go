package service

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/convert/text"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// maxValue is the number of characters that a diff shows of a value.
const maxValue = 2000

// detail selects the values that a diff shows.
type detail int

const (
	// showNames shows only the values that also appear in the list of services.
	showNames detail = iota
	// showSpec shows all values except those of environment variables.
	showSpec
	showVariables
)

// specDetail returns the level of detail for a request. It is meant for routes on which a sign-in link needs at least
// the operator role.
func specDetail(r *ui.Request) detail {
	if r.Verified {
		return showVariables
	}
	return showSpec
}

// change is a changed field, for the template "changes".
type change = text.Change

// Diff compares two revisions for a page that viewers can open. Unless the request is verified, it hides the values
// that the list of services does not show.
func Diff(r *ui.Request, from, to *clusterpb.SpecRecord) []text.Change {
	if r.Verified {
		return diff(from, to, showVariables)
	}
	return diff(from, to, showNames)
}

// diff compares two revisions. Each environment variable is a field of its own.
func diff(from, to *clusterpb.SpecRecord, show detail) []change {
	specA, envA := splitEnv(from)
	specB, envB := splitEnv(to)
	changes := text.Diff(specA, specB)
	if len(changes) > 1 {
		changes = slices.DeleteFunc(changes, func(c change) bool { return IsImageLabel(c.Field) })
	}
	for i, c := range changes {
		c.Field = strings.TrimPrefix(strings.TrimPrefix(c.Field, "TaskTemplate."), "ContainerSpec.")
		switch a, b := human.Image(c.From, false), human.Image(c.To, false); {
		case c.Field == "Image" && a != b: // show the short names, unless only the digests differ
			c.From, c.To = a, b
		case c.Field == "Mode.Replicated.Replicas":
			c.Field = "Replicas"
		case c.Field == "ForceUpdate":
			c.Field = "Restarts"
		case c.Field != "Image" && show == showNames:
			c = hide(c)
		}
		changes[i] = c
	}
	all := maps.Clone(envA)
	maps.Copy(all, envB)
	for _, field := range slices.Sorted(maps.Keys(all)) {
		switch c := (change{Field: field, From: envA[field], To: envB[field]}); {
		case c.From == c.To:
		case show == showVariables:
			changes = append(changes, c)
		default:
			changes = append(changes, hide(c))
		}
	}
	for i, c := range changes {
		changes[i] = change{Field: printable(c.Field), From: printable(c.From), To: printable(c.To)}
	}
	return changes
}

// IsImageLabel reports whether a field is the label in which a stack deploy repeats the image. A diff shows that label
// only if nothing else has changed.
func IsImageLabel(field string) bool {
	return strings.EqualFold(field, "labels.com.docker.stack.image")
}

func printable(s string) string { return human.Ellipsis(human.Printable(s), maxValue) }

func hide(c change) change {
	for _, value := range []*string{&c.From, &c.To} {
		if *value != "" {
			*value = ui.Hidden
		}
	}
	return c
}

// splitEnv returns a revision's spec without environment variables, and the variables by field name.
func splitEnv(r *clusterpb.SpecRecord) (docker.ServiceSpec, map[string]string) {
	svc := &clusterpb.Service{Spec: proto.CloneOf(r.GetSpec()), Images: r.GetImages(), Restarts: r.GetRestarts(), Files: r.GetFiles()}
	env := make(map[string]string)
	for prefix, variables := range environments(svc.GetSpec().GetTask()) {
		for _, variable := range *variables {
			env[prefix+"Env."+variableName(variable)] = variable
		}
		*variables = nil
	}
	return docker.ServiceOf(svc).Spec, env
}

// environments returns the variables of each container and hook command, by the prefix of their field names.
func environments(t *clusterpb.TaskSpec) map[string]*[]string {
	all := make(map[string]*[]string)
	for i, c := range t.GetContainers() {
		prefix := ""
		if i > 0 {
			prefix = "Containers." + c.GetName() + "."
		}
		all[prefix] = &c.Env
		for name, hook := range map[string]*clusterpb.Hook{"PostStart": c.GetPostStart(), "PreStop": c.GetPreStop()} {
			for n, command := range hook.GetCommands() {
				all[fmt.Sprintf("%s%s.%d.", prefix, name, n+1)] = &command.Env
			}
		}
	}
	return all
}

func variableName(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

func imageOf(r *clusterpb.SpecRecord) string {
	return human.Image(pod.Image(r.GetSpec().GetTask(), r.GetImages()), false)
}
