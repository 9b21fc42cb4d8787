package volume

import (
	"cmp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// TestedService returns the service that a backup test starts, and the slot that mounts the volume on the node home.
// wanted may be empty. Writers come first, and then older services. A job does not count, because it never becomes ready.
func TestedService(st *state.State, volumeName, wanted string, home *clusterpb.Node) (*clusterpb.Service, *clusterpb.Task, error) {
	services := slices.DeleteFunc(slices.Collect(st.Services()), func(svc *clusterpb.Service) bool {
		name := svc.GetSpec().GetName()
		return spec.IsJob(svc.GetSpec()) || wanted != "" && name != wanted && !strings.HasSuffix(name, "_"+wanted)
	})
	slices.SortFunc(services, func(a, b *clusterpb.Service) int {
		return cmp.Or(a.GetCreatedAt().AsTime().Compare(b.GetCreatedAt().AsTime()), cmp.Compare(a.GetSpec().GetName(), b.GetSpec().GetName()))
	})
	for _, volumesOf := range []func(*clusterpb.Task, *clusterpb.Node) []string{spec.WritableVolumes, spec.VolumesOf} {
		for _, svc := range services {
			for t := range spec.NextTasks(svc, st.TasksOf(svc.GetId()), st.Nodes()) {
				if slices.Contains(volumesOf(t, home), volumeName) {
					return svc, t, nil
				}
			}
		}
	}
	if wanted != "" {
		return nil, nil, errtext.Preconditionf("no service %s mounts the volume: deploy it, or correct --backup-test-service", wanted)
	}
	return nil, nil, errtext.Preconditionf("no service mounts the volume, and a test starts neither jobs nor standalone containers")
}
