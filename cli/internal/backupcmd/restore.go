package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/cli/internal/volumewatch"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/volume/rank"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/stack"
)

var (
	errNoCopy       = errors.New("there is no standby, snapshot or backup")
	errNotConfirmed = errors.New("not confirmed: nothing was changed; use --yes to skip the prompt")
)

// bareOption matches a message with an option that is not part of a quoted command.
var bareOption = lazyregexp.New(`^([^"]|"[^"]*")* --[a-z]`)

// ownOption matches the options of the lower-level commands that this command has too.
var ownOption = lazyregexp.New(`--(to|node)\b`)

// restorer restores the volumes of a running cluster.
type restorer struct {
	restoreOptions

	env       *command.Env
	volumes   controlpb.VolumeServiceClient
	restores  controlpb.RestoreServiceClient
	failovers controlpb.FailoverServiceClient
	stacks    controlpb.StackServiceClient
}

// step is the restore of a volume, and of the other volumes in its copy.
type step struct {
	rank.Copy
	name     string
	warnings []string
	undo     *undo.Guide
	// empty is true if the volume continues without data.
	empty bool
	lost  bool
}

// optionsHint returns a suffix for a message of the leader that suggests an option of a lower-level command.
func (s step) optionsHint(message string) string {
	if !bareOption().MatchString(ownOption().ReplaceAllString(message, "")) {
		return ""
	}
	verbs := map[rank.Kind]string{rank.Backup: "backups restore", rank.Snapshot: "snapshot restore", rank.Standby: "failover"}
	return fmt.Sprintf(` (for that option, use "muster volume %s")`, verbs[cmp.Or(s.Kind, rank.Backup)])
}

// restore plans all steps before it starts the first. A lost volume without a copy does not hold up the others.
func (r *restorer) restore(ctx context.Context, selected []*controlpb.VolumeView, target, ref string) error {
	var steps []step
	var covered []string
	var unrecoverable error
	for _, v := range selected {
		name := cmp.Or(nameOf(v), target)
		switch inStack := name != target; {
		case inStack && ref != "":
			return command.Misusef("%s is a stack: specify a copy together with its volume, such as %s", target, name)
		case slices.Contains(covered, name):
			continue
		}
		s, err := r.plan(ctx, v, name, ref)
		switch {
		case errors.Is(err, errNoCopy) && name != target && isLostCache(v):
			s = r.planEmpty(name)
			s.undo = undo.ForChoice(ctx, r.env, name)
			steps = slices.Insert(steps, 0, s) // first, because it may tie a service to the lost node
			continue
		case errors.Is(err, errNoCopy) && !rank.IsLost(v):
			r.env.Warn(fmt.Sprintf("volume %s has no copy, and stays as it is", name))
			continue
		case errors.Is(err, errNoCopy):
			unrecoverable = errors.Join(unrecoverable, fmt.Errorf("cannot restore %s: %w", name, err))
			continue
		case err != nil:
			return fmt.Errorf("cannot restore %s: %w%s", name, err, s.optionsHint(err.Error()))
		case slices.ContainsFunc(s.Group, func(member string) bool { return slices.Contains(covered, member) }):
			return fmt.Errorf("the best copies of volumes %s overlap: restore the volumes by name", strings.Join(s.Group, ", "))
		}
		steps = append(steps, s)
		covered = append(covered, s.Group...)
		fmt.Fprintf(r.env.Out, "\nRestore %s from %s: changes after %s (%s) are given up, and the tasks restart.\n\n",
			strings.Join(s.Group, ", "), command.Printable(s.Label), s.At.Format(time.RFC3339), human.Ago(timestamppb.New(s.At), r.env.Now()))
		for _, warning := range s.warnings {
			r.env.Warn(command.Printable(warning + s.optionsHint(warning)))
		}
		s.undo.Warn()
	}
	if len(steps) == 0 {
		return cmp.Or(unrecoverable, fmt.Errorf("cannot restore %s: %w", target, errNoCopy))
	}
	return errors.Join(r.executeAll(ctx, steps), unrecoverable)
}

func (r *restorer) executeAll(ctx context.Context, steps []step) error {
	if err := r.checkSnapshots(ctx, steps); err != nil {
		return err
	}
	switch {
	case r.dryRun:
		return nil
	case !r.yes && !r.env.Confirmed(ctx, "Restore?"):
		return errNotConfirmed
	}
	var ops []*operation
	for _, s := range steps {
		ops = append(ops, r.operationOf(s))
	}
	if len(ops) == 1 { // the user's own command repeats it
		ops[0].retry = ""
	}
	if err := r.runAll(ctx, ops); err != nil {
		return err
	}
	for _, s := range steps {
		volumewatch.AwaitServices(ctx, r.env, s.name)
	}
	return nil
}

// volumesOf returns the named volume, or else the volumes of the stack with that name.
func volumesOf(all []*controlpb.VolumeView, target string) []*controlpb.VolumeView {
	if i := slices.IndexFunc(all, func(v *controlpb.VolumeView) bool { return nameOf(v) == target }); i >= 0 {
		return all[i : i+1]
	}
	return slices.DeleteFunc(all, func(v *controlpb.VolumeView) bool { return stack.Of(v.GetVolume().GetSpec()) != target })
}

// selectVolumes returns the named volume, or a stack's volumes to restore. A nil entry stands for a removed volume.
func selectVolumes(all []*controlpb.VolumeView, target string) []*controlpb.VolumeView {
	members := volumesOf(all, target)
	if len(members) == 0 {
		return []*controlpb.VolumeView{nil}
	}
	anyLost := slices.ContainsFunc(members, rank.IsLost)
	return slices.DeleteFunc(members, func(v *controlpb.VolumeView) bool { return anyLost && !rank.IsLost(v) })
}

// plan shows a volume's copies, and selects one.
func (r *restorer) plan(ctx context.Context, v *controlpb.VolumeView, name, ref string) (s step, err error) {
	s.name, s.lost = name, v != nil && rank.IsLost(v)
	backups, unlisted := backupprogress.List(ctx, r.env, name)
	snapshots, errSnapshots := r.volumes.ListVolumeSnapshots(ctx, &nodepb.ListVolumeSnapshotsRequest{Name: name, Node: r.snapshotNode(v)})
	if v != nil && v.GetBackup().GetLastSuccess() == nil { // there may be no destination
		unlisted = nil
	}
	if v != nil && !rank.IsLost(v) {
		unlisted = cmp.Or(unlisted, errSnapshots)
	}
	for _, h := range rank.CurrentHolders(v) {
		silent := !h.GetDown() && slices.Contains(snapshots.GetUnreachable(), h.GetHostname())
		if silent { // a restore would go to that node, and block a failover
			unlisted = fmt.Errorf("node %s does not respond: repeat this command once it is back or marked down", h.GetHostname())
		}
	}
	ranking := rankCopies(ctx, r.env, name, v, backups, slices.Concat(snapshots.GetSnapshots(), namedReplaced(snapshots.GetReplaced(), ref)))
	if ref != "" && !slices.ContainsFunc(ranking.Copies, func(c rank.Copy) bool { return isNamed(c, ref) }) {
		// After a recovery, the leader also reads the location of the cluster's backup, which the list does not cover.
		if named, err := r.preview(ctx, step{name: name, Copy: rank.Copy{Kind: rank.Backup, ID: ref, Label: ref}}); err == nil {
			return named, nil
		}
	}
	if len(ranking.Copies) == 0 {
		return s, cmp.Or(unlisted, errNoCopy)
	}
	if err := r.checkPermission(ctx, v, ranking); err != nil {
		return s, err
	}
	if err := writeCopies(r.env, name, ranking.Copies); err != nil {
		return s, err
	}
	s.Copy, err = choose(ranking, ref)
	switch decided := err == nil && (ref != "" || s.Kind == rank.Standby); {
	case decided:
		return r.preview(ctx, s)
	case unlisted != nil:
		err = unlisted
	case err == nil && s.Kind == rank.Backup:
		err = r.checkBackups(ctx, &s, ranking)
	}
	if command.IsDenied(err) {
		return s, err
	}
	if err != nil {
		return s, fmt.Errorf(`%w; to name a copy, run "muster backup restore %s COPY"`, err, name)
	}
	return r.preview(ctx, s)
}

// checkPermission rejects a user who may restore none of a volume's copies. v is nil for a removed volume, which the
// leader's dry run covers.
func (r *restorer) checkPermission(ctx context.Context, v *controlpb.VolumeView, ranking rank.Ranking) error {
	hasStandby := slices.ContainsFunc(ranking.Copies, func(c rank.Copy) bool { return c.Kind == rank.Standby })
	if v == nil || hasStandby && permit.Holds(ctx, r.env, access.MoveVolume, nameOf(v)) {
		return nil
	}
	return permit.Check(ctx, r.env, access.UseVolume, nameOf(v))
}

// snapshotNode returns --node if that node has the volume. Otherwise the option only selects where a backup goes.
func (r *restorer) snapshotNode(v *controlpb.VolumeView) string {
	for _, h := range v.GetHolders() {
		if r.node == h.GetHostname() || r.node == h.GetNodeId() {
			return r.node
		}
	}
	return ""
}

// namedReplaced returns the replaced data that ref names. No ranking selects such data, because a user has given it up.
func namedReplaced(replaced []*nodepb.VolumeSnapshot, ref string) []*nodepb.VolumeSnapshot {
	return slices.DeleteFunc(replaced, func(s *nodepb.VolumeSnapshot) bool { return ref == "" || s.GetName() != ref && s.GetId() != ref })
}

// checkBackups fails if the leader doubts the newest backup, and otherwise gives s the leader's choice. Only the leader
// can check the volume for files, and has the order of the backups after a recovery.
func (r *restorer) checkBackups(ctx context.Context, s *step, ranking rank.Ranking) error {
	plan, err := r.restores.StartRestore(ctx, &controlpb.StartRestoreRequest{Name: s.name, Node: r.node, DryRun: true})
	if candidates := plan.GetCandidates(); len(candidates) > 0 {
		return fmt.Errorf("the newest backup is doubtful, and the safest is %s", candidates[0].GetText())
	}
	for _, v := range plan.GetVolumes() {
		if v.GetName() == s.name {
			s.Copy, err = choose(ranking, v.GetRestore().GetBackupId())
		}
	}
	return err
}

// preview completes a step with the result of the leader's dry run.
func (r *restorer) preview(ctx context.Context, s step) (step, error) {
	switch s.Kind {
	case rank.Standby:
		if r.node != "" {
			return s, command.Misusef("the best copy is the standby, which stays on its node: omit --node, or name a backup")
		}
		plan, err := r.failovers.PlanFailover(ctx, &controlpb.PlanFailoverRequest{Name: s.name})
		s.Group = plan.GetNames()
		s.warnings = append(plan.GetWarnings(), volumewatch.StandbyUsedUp(s.name))
		s.undo = undo.ForChoice(ctx, r.env, s.Group...)
		return s, err
	case rank.Backup:
		plan, err := r.restores.StartRestore(ctx, &controlpb.StartRestoreRequest{Name: s.name, Backup: s.ID, Node: r.node, DryRun: true})
		s.Group = nil
		for _, v := range plan.GetVolumes() {
			s.Group = append(s.Group, v.GetName())
			s.NodeID = v.GetRestore().GetNodeId()
			s.At = cmp.Or(s.At, v.GetRestore().GetCapturedAt().AsTime())
		}
		s.warnings = plan.GetLosses()
		s.undo = undo.ForBackup(ctx, r.env, plan.GetVolumes())
		return s, err
	case rank.Snapshot:
	}
	s.undo = undo.ForSnapshot(ctx, r.env, s.NodeID, s.ID, s.Group...)
	return s, nil
}

// checkSnapshots keeps a snapshot from being rejected after the restore of another volume has started.
func (r *restorer) checkSnapshots(ctx context.Context, steps []step) error {
	for _, s := range steps {
		if s.Kind != rank.Snapshot || s.lost || len(steps) == 1 {
			continue
		}
		if err := r.checkSnapshotRestore(ctx, s.Group); err != nil {
			return fmt.Errorf("cannot restore %s: %w", s.name, err)
		}
	}
	return nil
}

func (r *restorer) operationOf(s step) *operation {
	op := &operation{volumes: s.Group, undo: s.undo, independent: s.lost}
	op.start = func(ctx context.Context) (ticket, error) { return r.start(ctx, s) }
	if len(op.volumes) == 0 {
		op.volumes = []string{s.name}
	}
	words := []string{"muster backup restore"}
	if r.lostOnly {
		words = append(words, "--lost")
	}
	if r.node != "" {
		words = append(words, "--node", r.node)
	}
	words = append(words, s.name, cmp.Or(fmt.Sprintf("%.12s", s.ID), s.Label))
	if s.empty {
		words = []string{"muster volume choose --empty", s.name}
	}
	op.retry = `run "` + strings.Join(words, " ") + `"`
	return op
}

func (r *restorer) start(ctx context.Context, s step) (ticket, error) {
	if err := r.checkStillLost(ctx, s); err != nil {
		return ticket{}, err
	}
	if s.empty {
		_, err := r.volumes.ChooseVolumeCopy(ctx, &controlpb.ChooseVolumeCopyRequest{Name: s.name, Empty: true})
		return ticket{}, err
	}
	switch s.Kind {
	case rank.Standby:
		started, err := sendIfLost(r.lostOnly, func(ifLost bool) (*controlpb.StartFailoverResponse, error) {
			return r.failovers.StartFailover(ctx, &controlpb.StartFailoverRequest{Names: s.Group, IfLost: ifLost})
		})
		return ticket{moveID: started.GetMoveId()}, err
	case rank.Snapshot:
		started, err := r.volumes.RestoreVolumeSnapshot(ctx, &nodepb.RestoreVolumeSnapshotRequest{Node: s.NodeID, Snapshot: s.ID, Volumes: s.Group})
		return ticket{restoreID: started.GetRestoreId()}, err
	case rank.Backup:
	}
	started, err := sendIfLost(r.lostOnly, func(ifLost bool) (*controlpb.StartRestoreResponse, error) {
		return r.restores.StartRestore(ctx, &controlpb.StartRestoreRequest{Name: s.name, Backup: s.ID, Node: s.NodeID, Force: true, IfLost: ifLost})
	})
	return ticketOf(started), err
}
