package compose

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
)

// readHooks converts pre_start steps to init containers and sidecars. The "several" parameter is true if the
// service can have more than one task.
func readHooks(p *project, steps value, main *clusterpb.ContainerSpec, several bool) (containers []*clusterpb.ContainerSpec) {
	for i, v := range steps.Items() {
		x := v.Get(extension)
		isSidecar := get(x.Get("sidecar"), flags.Bool)
		c, inherits := &clusterpb.ContainerSpec{}, !isSidecar
		if set(&inherits, x.Get("inherit"), flags.Bool); inherits {
			c = inherit(main)
		}
		c.Role, c.Name = pod.Init, fmt.Sprintf("pre-start-%d", i+1)
		if isSidecar {
			c.Role = pod.Sidecar
		} else if each := v.Get("per_replica"); several && !get(each, flags.Bool) {
			each.Errorf("not supported: the step would run in every task; set per_replica to true to allow that, or make the step a service that this one depends on")
		}
		set(&c.Name, x.Get("name"), flags.Name)
		c.Tty, c.Stdin = get(x.Get("tty"), flags.Bool), get(x.Get("stdin_open"), flags.Bool)
		setContainer(p, c, v)
		if inherits {
			inheritMounts(c, main, v)
		}
		containers = append(containers, c)
	}
	return containers
}

// inherit returns a copy of the main container without its mounts and without the settings that
// only a main container can have.
func inherit(main *clusterpb.ContainerSpec) *clusterpb.ContainerSpec {
	c := proto.CloneOf(main)
	c.Mounts, c.Files, c.DrainTimeout = nil, nil, nil
	if c.GetReservations() != nil {
		c.Reservations.Generic = nil
	}
	return c
}

// inheritMounts copies the mounts, secrets and configs of main to c, except at paths that c already
// uses.
func inheritMounts(c, main *clusterpb.ContainerSpec, step value) {
	taken := make(map[string]bool)
	for _, m := range c.GetMounts() {
		taken[m.GetTarget()] = true
	}
	for _, ref := range c.GetFiles() {
		taken[file.Path(ref)] = true
	}
	for _, ref := range main.GetFiles() {
		if !taken[file.Path(ref)] {
			c.Files = append(c.Files, proto.CloneOf(ref))
		}
	}
	for _, m := range main.GetMounts() {
		switch {
		case taken[m.GetTarget()]:
		case m.GetVolume() != nil && m.GetVolume().GetVolume().GetName() == "":
			step.Errorf("not supported: the anonymous volume at %s cannot be shared; name it, or use x-muster.pod_volumes", m.GetTarget())
		default:
			c.Mounts = append(c.Mounts, proto.CloneOf(m))
		}
	}
}
