package edit

import (
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

const auxContainerForm = "name=NAME,image=IMAGE[,args=ARGS][,OPTION=VALUE...]"

// auxContainers defines the init containers and sidecars.
func (e *Edits) auxContainers() {
	const form = ": KEY=VALUE[,...] with the keys name, image, args and any per-container flag, such as env, mount, secret or limit-memory"
	e.auxContainerFlags(pod.Init, list{
		"init-container", "", "container that must complete before the next one starts" + form,
		"add or replace an init container" + form, "remove an init container by its name",
	})
	e.auxContainerFlags(pod.Sidecar, list{
		"sidecar", "", "container that starts before the main one and stops after it" + form,
		"add or replace a sidecar" + form, "remove a sidecar by its name",
	})
}

// auxContainerFlags defines the flags for the containers of one role.
func (e *Edits) auxContainerFlags(role clusterpb.ContainerSpec_Role, l list) {
	find := func(s *Spec, name string) int {
		return slices.IndexFunc(task(s).GetContainers(), func(c *clusterpb.ContainerSpec) bool { return c.GetRole() == role && c.GetName() == name })
	}
	kind := flags.Kind[*clusterpb.ContainerSpec]{Name: "container", Parse: func(text string) (*clusterpb.ContainerSpec, error) {
		return parseAuxContainer(text, role, e.lookup)
	}}
	listFlag(e, l, rejectDuplicates(kind, "container name", (*clusterpb.ContainerSpec).GetName),
		func(s *Spec, c *clusterpb.ContainerSpec) {
			if i := find(s, c.GetName()); i >= 0 {
				s.Task.Containers[i] = c // it keeps its place in the order
				return
			}
			container(s) // create the main container if needed, because it must come first
			s.Task.Containers = append(s.Task.Containers, c)
		},
		func(s *Spec, name string) {
			if i := find(s, name); i >= 0 {
				s.Task.Containers = slices.Delete(s.Task.Containers, i, i+1)
				return
			}
			e.missing = append(e.missing, fmt.Errorf("--%s-rm %q: the service has no such container", l.name, name))
		})
}

// parseAuxContainer parses the long form of an init container or sidecar. Its keys are the flags of "service
// create". The keys are applied as flags to a separate spec, so each key has the same meaning as the flag of that
// name.
func parseAuxContainer(text string, role clusterpb.ContainerSpec_Role, lookup flags.Lookup) (*clusterpb.ContainerSpec, error) {
	reader := csv.NewReader(strings.NewReader(text))
	reader.LazyQuotes = true // for args=sh -c "..."
	lines, err := reader.ReadAll()
	if err != nil || len(lines) != 1 {
		return nil, errors.New("must be " + auxContainerForm + " on one line")
	}
	e := ForCreate(pflag.NewFlagSet("", pflag.ContinueOnError), lookup)
	scalarFlag(e, "name", "", "", flags.Name, func(s *Spec, v string) { container(s).Name = v })
	scalarFlag(e, "image", "", "", flags.Image, func(s *Spec, v string) { container(s).Image = v })
	scalarFlag(e, "args", "", "", flags.Words, func(s *Spec, v []string) { container(s).Args = v })
	for _, field := range lines[0] {
		if err := setKey(e.fs, field); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(slices.Concat(e.first, e.set), affectsTask) {
			return nil, fmt.Errorf("%s cannot be set per container: use --%[1]s for the entire service", keyOf(field))
		}
	}
	s := &Spec{}
	e.Apply(s)
	c := container(s)
	if c.GetName() == "" || c.GetImage() == "" {
		return nil, errors.New("requires a name and an image: must be " + auxContainerForm)
	}
	c.Role, c.Limits, c.Reservations = role, s.GetTask().GetLimits(), s.GetTask().GetReservations()
	return c, e.Check()
}

// setKey parses a KEY[=VALUE] field and sets the flag named KEY.
func setKey(fs *pflag.FlagSet, field string) error {
	const hint = `put a field that contains commas in double quotes: "mount=type=pod,source=work,target=/work"`
	key, value, given := strings.Cut(field, "=")
	f := fs.Lookup(key)
	switch {
	case f == nil:
		return fmt.Errorf("unknown key %q: must be name, image, args or a per-container flag; %s", key, hint)
	case !given && f.NoOptDefVal == "":
		return fmt.Errorf("%s has no value", key)
	case !given:
		value = f.NoOptDefVal
	case key == "mount" && strings.HasPrefix(value, "type=") && !strings.Contains(value, ","):
		return fmt.Errorf("mount %q: %s", value, hint)
	}
	if err := f.Value.Set(value); err != nil {
		return fmt.Errorf("%s %q: %w", key, value, err)
	}
	f.Changed = true
	return nil
}

// affectsTask reports whether an edit affects more than a single container. It applies the edit to an empty
// spec and checks which parts the edit creates. Comparing values would not work, because a setting such as
// pid=private does not change any value.
func affectsTask(edit func(*Spec)) bool {
	s := &Spec{}
	edit(s)
	t := s.GetTask()
	return len(t.GetContainers()) != 1 && t.GetLimits() == nil && t.GetReservations() == nil
}
