package engine

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/containerd"
)

func (r *rig) connect(id, network string) error {
	_, err := r.ConnectContainer(r.Context(), &standalonepb.ConnectContainerRequest{ContainerId: id, Endpoint: &standalonepb.EndpointSpec{Network: network}})
	return err
}

func (r *rig) disconnect(id, network string) error {
	_, err := r.DisconnectContainer(r.Context(), &standalonepb.DisconnectContainerRequest{ContainerId: id, Network: network})
	return err
}

func (r *rig) update(id string, edits ...func(*standalonepb.Spec)) error {
	_, err := r.UpdateContainer(r.Context(), &standalonepb.UpdateContainerRequest{ContainerId: id, Spec: newSpec(edits...)})
	return err
}

func TestNetworksOfARunningContainerChange(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web")
		networks := func() (names []string) {
			for _, e := range r.expect(id, running, 0).GetNetwork().GetEndpoints() {
				names = append(names, e.GetNetworkName())
			}
			return names
		}
		r.must(r.connect(id, "app"))
		r.expectError(r.connect(id, "id-of-app"), errdefs.ErrAlreadyExists, "endpoint with name web")
		r.expectError(r.connect(id, "missing"), errdefs.ErrNotFound, "network missing")
		r.expectList("after the connect", networks(), "bridge", "app")

		r.must(r.disconnect(id, "id-of-bridge"))
		r.expectError(r.disconnect(id, "bridge"), errdefs.ErrFailedPrecondition, "is not connected")
		r.expectList("after the disconnect", networks(), "app")

		onHost := r.started("on-host", r.spec(`network_mode:NETWORK_MODE_HOST`))
		r.expectError(r.connect(onHost, "app"), errdefs.ErrInvalidArgument, "sharing network namespace")
	})
}

// limitRecorder is a runtime that records the PID limit of each update.
type limitRecorder struct {
	Runtime
	applied []string
}

func (l *limitRecorder) Update(_ context.Context, c containerd.Container) error {
	l.applied = append(l.applied, fmt.Sprint(c.Task.GetSpec().GetLimits().GetPids()))
	return nil
}

func TestUpdateThatCannotBeSavedIsUndone(t *testing.T) {
	run(t, func(r *rig) {
		limits := &limitRecorder{Runtime: r.Engine.cfg.Runtime}
		r.Engine.cfg.Runtime = limits
		id := r.started("web")
		r.must(r.update(id, r.spec(`task{limits{pids:10}}`)))
		r.expectError(r.update(id, r.spec(`task{limits{memory_bytes:1}}`)), errdefs.ErrInvalidArgument, "6MB")
		r.must(os.RemoveAll(r.dir))
		r.expectError(r.update(id, r.spec(`task{limits{pids:20}}`)), fs.ErrNotExist, "cannot update container")
		r.expectList("applied limits", limits.applied, "10", "20", "10")
		if got := r.expect(id, running, 0).GetSpec().GetTask().GetLimits(); got.GetPids() != 10 {
			r.Errorf("the limits are %v", got)
		}
		r.expectEvents(id, "create", "start", "update")
	})
}

func TestRemovingTheRestartPolicyCancelsAPendingRestart(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", policy(always, 0))
		r.exit(id, 3)
		r.expect(id, restarting, 3)
		r.must(r.update(id, policy(onFailure, 0)))
		r.expect(id, restarting, 3)
		r.must(r.update(id))
		time.Sleep(time.Hour)
		r.expect(id, exited, 3)
	})
}
