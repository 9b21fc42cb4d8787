package backupcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/volume/restart"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

// checkSnapshotRestore predicts whether the leader rejects the restore of a snapshot, which has no dry run. It ignores
// the errors of its queries, because the request is checked again.
func (r *restorer) checkSnapshotRestore(ctx context.Context, names []string) error {
	conn, _ := r.env.Control() // already connected
	services, _ := client.ListServices(ctx, controlpb.NewServiceServiceClient(conn))
	for _, name := range names {
		v, _ := getVolume(ctx, r.env, name)
		if volume.Restoring(v.GetVolume()) && !v.GetVolume().GetRestore().GetAutomatic() {
			return fmt.Errorf(`volume %s is already being restored: wait, or run "muster backup restore --cancel %[1]s"`, name)
		}
		for _, s := range services {
			want := s.GetService().GetSpec()
			if s.GetRunning() == 0 || !slices.Contains(v.GetServices(), want.GetName()) {
				continue
			}
			if volume.Availability(v.GetVolume()) == volume.Pause {
				return fmt.Errorf("service %s could not start again after the restore: its volume %s is paused", want.GetName(), name)
			}
			if reason := restart.Obstacle(want, lookupIn(services, stack.Of(want))); reason != "" {
				return fmt.Errorf("service %s could not start again after the restore: it would be %s", want.GetName(), reason)
			}
		}
	}
	return nil
}

// lookupIn assumes that an unlisted service outside a stack exists, because it may be outside the user's scope.
func lookupIn(services []*controlpb.ServiceView, stackName string) func(string) (*clusterpb.Service, bool) {
	return func(name string) (*clusterpb.Service, bool) {
		for _, s := range services {
			if s.GetService().GetSpec().GetName() == name {
				return s.GetService(), true
			}
		}
		return nil, !strings.HasPrefix(name, stackName+"_")
	}
}
