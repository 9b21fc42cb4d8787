package backupcmd

import (
	"fmt"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/internal/volume/project"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// targetOf returns the name that a deploy of the target stack gives to a volume.
func (t *transfer) targetOf(source sourceVolume) string {
	switch {
	case !t.isStack:
		return t.into
	case t.from == t.into:
		return source.name
	}
	for _, isFile := range []bool{false, true} {
		if source.name == project.VolumeName(t.from, source.path, isFile) {
			return project.VolumeName(t.into, source.path, isFile)
		}
	}
	name := strings.TrimPrefix(source.name, t.from+"_")
	if anonymous.IsName(name) { // that form is reserved for the volumes that nodes create
		name = strings.ReplaceAll(name, ".", "_")
	}
	return t.into + "_" + name
}

// warnOfAdopted names the volumes that a stack seems to use without owning them, such as those that Compose created.
func (r *restorer) warnOfAdopted(all []*controlpb.VolumeView, target string) {
	var adopted []string
	for _, v := range all {
		if nameOf(v) == target {
			return
		}
		hasPrefix := strings.HasPrefix(nameOf(v), target+"_")
		mayBeUsed := len(v.GetServices()) > 0 || r.to != "" // a stack is stopped before its rename
		if hasPrefix && mayBeUsed && stack.Of(v.GetVolume().GetSpec()) == "" {
			adopted = append(adopted, nameOf(v))
		}
	}
	for _, name := range adopted {
		r.env.Warn(command.Printable(fmt.Sprintf("volume %s belongs to no stack, and is left out: if %s uses it, restore or copy it by name", name, target)))
	}
}
