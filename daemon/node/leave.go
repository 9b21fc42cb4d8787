package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/worker/volumes"
)

// removeContainersTimeout limits the time for removing the remaining containers.
const removeContainersTimeout = 30 * time.Second

// leave hands over this node's work, removes the node from the cluster and deletes all of its member state. With force
// set, leave neither waits for other nodes nor fails if they are unavailable.
func (n *Node) leave(ctx context.Context, force bool) error {
	end, err := n.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err := n.halted.err(); err != nil {
		if force {
			return n.abandon(context.WithoutCancel(ctx))
		}
		return err
	}
	m := n.member.Load()
	if m == nil {
		return call.WithReason(fmt.Errorf("this node is in no cluster: %w", errdefs.ErrFailedPrecondition), call.ReasonNoCluster)
	}
	// Collect the warnings for the log, because some clients, such as Docker's CLI, do not call PreviewLeave.
	warnings, _ := n.volumeWarnings()
	if err := n.prepareLeave(ctx, m, force); err != nil {
		return err
	}
	for _, warning := range append(n.standbyWarnings(ctx), warnings...) {
		n.log.WarnContext(ctx, "leaving the cluster with data on this node", "detail", warning)
	}
	n.member.Store(nil)
	ctx = context.WithoutCancel(ctx) // do not stop halfway through leaving
	return errors.Join(m.stop(), removeContainers(ctx, m.machine), m.machine.Plane.Remove(ctx), m.endRehearsal(), n.cfg.wipe())
}

// PreviewLeave lists the standbys and the volumes with data on this node, and the volumes' services.
func (l *Local) PreviewLeave(ctx context.Context, _ *nodepb.PreviewLeaveRequest) (*nodepb.PreviewLeaveResponse, error) {
	warnings, err := l.Node.volumeWarnings()
	return &nodepb.PreviewLeaveResponse{Warnings: append(l.Node.standbyWarnings(ctx), warnings...)}, err
}

// standbyWarnings names the standbys that stay on the disk.
func (n *Node) standbyWarnings(ctx context.Context) (warnings []string) {
	if n.member.Load() == nil && n.halted.err() == nil {
		return nil
	}
	list, _ := volumes.Local{Store: volumes.New(volumes.Dir(n.cfg.StateDir))}.Standbys(ctx, false) // only measuring can fail
	for _, s := range list {
		age := ""
		if at := s.GetRound().GetCapturedAt(); at != nil {
			age = " from " + at.AsTime().Format(time.RFC3339)
		}
		warnings = append(warnings, fmt.Sprintf(`the standby of volume %s%s stays on this host: "muster volume standby restore %s" turns it into a volume, `+
			`and "muster volume standby rm %[3]s" deletes it`, s.GetVolume(), age, s.GetId()))
	}
	return warnings
}

// volumeWarnings returns the warnings for PreviewLeave. It uses only local information, because the node may be
// partitioned or halted.
func (n *Node) volumeWarnings() ([]string, error) {
	m := n.member.Load()
	if m == nil && n.halted.err() == nil {
		return nil, nil
	}
	stored, err := volumes.New(filepath.Join(n.cfg.StateDir, "volumes")).Held()
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	var names []string
	for _, v := range stored {
		if volume.HasData(v) && !m.belongsToRehearsal(v) {
			names = append(names, v.GetSpec().GetName())
		}
	}
	hostname := n.cfg.Name
	if m == nil || len(names) == 0 {
		return volume.LeftBehind(hostname, names, nil), nil
	}
	warnings := volume.LeftBehind(hostname, names, m.volumeUsers(hostname))
	if m.store != nil && isOnlyMember(m.store) { // the cluster ceases to exist, so no service will wait for the volumes
		return warnings, nil
	}
	settings, _ := m.gossip.last()
	return append(warnings, volume.RemovalAdvice(feature.VolumeCopies.In(settings))), nil
}

// volumeUsers maps volume names to services. On a worker, the result covers only the worker's own tasks.
func (m *member) volumeUsers(hostname string) map[string][]string {
	if m.store != nil {
		return m.store.State().VolumeUsers()
	}
	self := &clusterpb.Node{Id: m.identity().NodeID, Description: &clusterpb.NodeDescription{Hostname: hostname}}
	users := make(map[string][]string)
	for t := range m.worker.Observed {
		for _, name := range spec.VolumesOf(t, self) {
			users[name] = slices.Compact(slices.Sorted(slices.Values(append(users[name], t.GetServiceName()))))
		}
	}
	return users
}

// prepareLeave prepares the cluster for this node's departure.
func (n *Node) prepareLeave(ctx context.Context, m *member, force bool) error {
	if n.originalResponds(ctx, m.settings, m.holder.Current()) { // this host is a copy that has not halted yet
		if !force {
			return copyError(m.settings, m.identity())
		}
		return nil
	}
	if m.store != nil && isOnlyMember(m.store) {
		if !force {
			return fmt.Errorf("this is the last manager: leaving destroys the cluster and all its services; use --force to leave anyway: %w", errdefs.ErrFailedPrecondition)
		}
		return nil
	}
	start := time.Now()
	err := m.connect.Leave(ctx, m.otherManagers, func(ctx context.Context) error {
		if !force { // the node is drained by now
			m.worker.AwaitDNS(ctx, start)
		}
		return m.resign(ctx)
	}, force)
	if err != nil && force {
		n.log.WarnContext(ctx, "cannot notify the cluster that this node is leaving", "err", err)
		return nil
	}
	// Do not suggest --force if leaving would break the quorum.
	if err != nil && !errdefs.IsFailedPrecondition(err) {
		return fmt.Errorf("%w; use --force to leave without the cluster's confirmation", err)
	}
	return err
}

// isOnlyMember reports whether this node is the store's only member.
func isOnlyMember(s *raftstore.Store) bool {
	members := s.Members()
	return len(members) == 1 && members[0].ID == s.ID()
}

// resign transfers leadership if this node is the leader, so that the next leader can remove this node from the voters.
func (m *member) resign(ctx context.Context) error {
	if m.manager == nil || !m.store.IsLeader() {
		return nil
	}
	if err := m.store.TransferLeadership(ctx); err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// removeContainers removes the containers of all tasks on this node, and then calls Machine.Release. Standalone
// containers are not affected.
func removeContainers(ctx context.Context, on *Machine) error {
	ctx, cancel := context.WithTimeoutCause(ctx, removeContainersTimeout, fmt.Errorf("containers were not removed within %s: %w", removeContainersTimeout, errdefs.ErrUnavailable))
	defer cancel()
	traces, err := on.Executor.List(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, t := range slices.Backward(traces) { // remove a pod's main container last
		if t.Running {
			errs = append(errs, on.Executor.Kill(ctx, t.TaskID))
		}
		errs = append(errs, on.Executor.Remove(ctx, t.TaskID))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return on.Release(ctx)
}
