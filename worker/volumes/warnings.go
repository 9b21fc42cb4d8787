package volumes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/volume"
)

// FindData queries the managers for the volumes whose data is on other nodes.
type FindData func(ctx context.Context, names []string) ([]*dispatchpb.RemoteVolume, error)

// maxNamedNodes limits how many nodes a warning names.
const maxNamedNodes = 5

// Warnings returns the warnings about the volumes of a container that is about to be created.
func (r *Users) Warnings(ctx context.Context, c *clusterpb.Task) []string {
	warnings, u := append(r.store.remoteDataWarnings(ctx, c), r.store.protectionWarnings(c)...), r.store.containerUser(c)
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	tasks := r.writingTasks(u)
	for _, name := range slices.Sorted(maps.Keys(tasks)) {
		if !u.Shared && !allowsWriters(r.store.orders[name]) {
			warnings = append(warnings, fmt.Sprintf("%s also writes to volume %s: mount it read-only unless two writers are safe", tasks[name], name))
		}
	}
	return warnings
}

// protectionWarnings reports the backup and standby settings of mounts whose volume exists with other labels, and the
// copies that the container may tear.
func (s *Store) protectionWarnings(c *clusterpb.Task) (warnings []string) {
	for _, m := range pod.Mounts(c.GetSpec()) {
		want := m.GetVolume().GetVolume()
		if want.GetName() == "" {
			continue
		}
		labels := cmp.Or(s.ordered(want.GetName()).GetSpec(), s.named(want.GetName()).report().GetSpec(), want).GetLabels()
		if len(policy.Changed(labels, want.GetLabels())) > 0 {
			warnings = append(warnings, fmt.Sprintf(`volume %s exists and keeps its backup and standby settings: change them with "muster volume update"`, want.GetName()))
		}
		if p, _ := policy.Parse(labels); !m.GetReadOnly() {
			p.Consistency = snapshothook.TaskConsistency(c.GetSpec())
			for _, warning := range policy.TornCopies(p, nil, nil).Warnings() {
				warnings = append(warnings, "volume "+want.GetName()+": "+warning)
			}
		}
	}
	return warnings
}

// remoteDataWarnings names the nodes with the data that a container will not see. A container needs no manager, so a
// failed query is only a warning too.
func (s *Store) remoteDataWarnings(ctx context.Context, c *clusterpb.Task) (warnings []string) {
	var names []string
	for _, m := range pod.Mounts(c.GetSpec()) {
		v := m.GetVolume().GetVolume()
		if _, anonymous := v.GetLabels()[AnonymousLabel]; v.GetName() != "" && !anonymous && !slices.Contains(names, v.GetName()) {
			names = append(names, v.GetName())
		}
	}
	if len(names) == 0 || s.FindData == nil {
		return nil
	}
	remote, err := s.FindData(ctx, names)
	for _, v := range remote {
		warnings = append(warnings, fmt.Sprintf("the data of volume %s is on node %s: this container gets a separate copy without that data",
			v.GetName(), text.List(v.GetHostnames(), maxNamedNodes)))
	}
	if err == nil {
		return warnings
	}
	for _, name := range names {
		if own := s.named(name).report(); !volume.HasData(own) && !volume.IsExternal(own.GetSpec()) {
			warnings = append(warnings, fmt.Sprintf("volume %s has no data on this node, and other nodes cannot be checked: %s", name, errtext.Line(err)))
		}
	}
	return warnings
}
