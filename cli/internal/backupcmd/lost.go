package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/cli/internal/volumewatch"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/volume/rank"
	"github.com/muster/muster/internal/wait"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

// silenceTimeout is how long a node may neither respond nor be marked down.
const silenceTimeout = 5 * time.Minute

// recoverLost restores the lost volumes of a target. It judges an attempt by its outcome: a request that lost a race with
// the returning node, a failover or another restore has failed, but has left nothing to do.
func (r *restorer) recoverLost(ctx context.Context, target, ref string) error {
	var failure error
	for attempted := 0; ; {
		lost, err := r.awaitLost(ctx, target, ref)
		switch {
		case err != nil:
			return cmp.Or(failure, err)
		case len(lost) == 0:
			if err := r.checkAdopted(ctx, target); err != nil {
				return err
			}
			fmt.Fprintf(r.env.Out, "No volume of %s is lost: there is nothing to restore.\n", command.Printable(target))
			return nil
		case failure != nil && len(lost) >= attempted:
			return failure
		}
		attempted = len(lost)
		switch failure = r.restore(ctx, lost, target, ref); {
		case failure == nil && !r.dryRun: // the restore may have included an adopted volume
			return r.checkAdopted(ctx, target)
		case failure == nil || errors.Is(failure, errNotConfirmed):
			return failure
		}
	}
}

// checkAdopted fails if a stack's service mounts a lost volume that belongs to no stack. Other applications may use that
// volume too, so it is restored only by name.
func (r *restorer) checkAdopted(ctx context.Context, target string) (failure error) {
	all, err := client.ListVolumes(ctx, r.volumes)
	if err != nil || slices.ContainsFunc(all, func(v *controlpb.VolumeView) bool { return nameOf(v) == target }) {
		return err
	}
	resp, err := r.stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: target})
	if err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	for _, v := range all {
		mounts := func(s *controlpb.ServiceView) bool {
			return slices.Contains(v.GetServices(), s.GetService().GetSpec().GetName())
		}
		if stack.Of(v.GetVolume().GetSpec()) != "" || !slices.ContainsFunc(resp.GetServices(), mounts) {
			continue
		}
		lost, err := r.awaitLost(ctx, nameOf(v), "")
		if len(lost) > 0 {
			err = fmt.Errorf(`volume %s is lost, and stack %s uses it without owning it: run "muster backup restore --lost %[1]s"`, nameOf(v), target)
		}
		failure = errors.Join(failure, err)
	}
	return failure
}

// awaitLost returns a target's lost volumes, once their nodes respond or are down, and no recovery is in progress.
func (r *restorer) awaitLost(ctx context.Context, target, ref string) ([]*controlpb.VolumeView, error) {
	awaited, reported := make(map[string]error), ""
	for deadline := time.Now().Add(silenceTimeout); ; {
		members, err := r.existing(ctx, target, ref)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(members, func(v *controlpb.VolumeView) bool { return recoveryOf(v) != "" }); i >= 0 {
			operation := recoveryOf(members[i])
			if stalled := awaited[operation]; stalled != nil {
				return nil, stalled
			}
			awaited[operation] = r.awaitRecovery(ctx, members[i])
			continue
		}
		switch silent, err := r.silentNode(ctx, members); {
		case err != nil:
			return nil, err
		case silent == "":
			return slices.DeleteFunc(members, func(v *controlpb.VolumeView) bool { return !rank.IsLost(v) }), nil
		case time.Now().After(deadline):
			return nil, fmt.Errorf("node %s does not respond: repeat this command once it is back or marked down", silent)
		case silent != reported:
			reported = silent
			fmt.Fprintf(r.env.Err, "Waiting until node %s responds or is marked down.\n", command.Printable(silent))
		}
		if !wait.Sleep(ctx, time.Second) {
			return nil, ctx.Err()
		}
	}
}

// existing returns a target's volumes. It rejects an unknown target, so that a typo in a runbook does not succeed.
func (r *restorer) existing(ctx context.Context, target, ref string) ([]*controlpb.VolumeView, error) {
	all, err := client.ListVolumes(ctx, r.volumes)
	switch members := volumesOf(all, target); {
	case err != nil:
		return nil, err
	case len(members) == 0:
		return nil, fmt.Errorf("no volume %s, and no stack with that name has volumes: %w", text.Quote(target), errdefs.ErrNotFound)
	case ref != "" && nameOf(members[0]) != target:
		return nil, command.Misusef("%s is a stack: specify a copy together with its volume, such as %s", target, nameOf(members[0]))
	default:
		return members, nil
	}
}

// recoveryOf returns the ID of the failover or restore that is recovering a volume, or "". A pending restore waits for a
// user, so it does not count.
func recoveryOf(v *controlpb.VolumeView) string {
	switch move, restore := v.GetVolume().GetMove(), v.GetVolume().GetRestore(); {
	case volume.Restoring(v.GetVolume()) && restore.GetPhase() != volume.RestorePending && !restore.GetLive():
		return restore.GetId()
	case volume.Moving(move) && movekind.RulesOf(move).Failover:
		return move.GetId()
	}
	return ""
}

func (r *restorer) awaitRecovery(ctx context.Context, v *controlpb.VolumeView) (err error) {
	fmt.Fprintf(r.env.Err, "Volume %s is already being recovered.\n", command.Printable(nameOf(v)))
	if volume.Restoring(v.GetVolume()) {
		err = restorewatch.Follow(ctx, r.env, recoveryOf(v), false)
	} else {
		err = volumewatch.AwaitMove(ctx, r.env, nameOf(v), recoveryOf(v), false)
	}
	if err == nil {
		volumewatch.AwaitServices(ctx, r.env, nameOf(v))
	}
	return err
}

// silentNode returns a node with current data that neither responds nor is marked down, or "".
func (r *restorer) silentNode(ctx context.Context, members []*controlpb.VolumeView) (string, error) {
	for _, v := range members {
		for _, h := range rank.CurrentHolders(v) {
			if h.GetDown() {
				continue
			}
			list, err := r.volumes.ListVolumeSnapshots(ctx, &nodepb.ListVolumeSnapshotsRequest{Name: nameOf(v), Node: h.GetNodeId()})
			if err != nil || len(list.GetUnreachable()) > 0 {
				return h.GetHostname(), err
			}
		}
	}
	return "", nil
}

// checkStillLost repeats the selection after the prompt. The leader repeats it atomically, except for a snapshot, whose
// node is up and has lost only the volume's directory.
func (r *restorer) checkStillLost(ctx context.Context, s step) error {
	if !r.lostOnly {
		return nil
	}
	names := []string{s.name}
	if s.Kind == rank.Snapshot {
		names = s.Group
	}
	for _, name := range names {
		resp, err := r.volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
		if err != nil {
			return err
		}
		if !rank.IsLost(resp.GetVolume()) {
			return fmt.Errorf("the copy also replaces volume %s, which is not lost: to restore it, omit --lost", name)
		}
	}
	return nil
}

// sendIfLost sends a request again without its condition if the leader has an older release.
func sendIfLost[Response any](ifLost bool, send func(ifLost bool) (*Response, error)) (*Response, error) {
	resp, err := send(ifLost)
	if ifLost && text.IsUnknownField(err) {
		return send(false)
	}
	return resp, err
}
