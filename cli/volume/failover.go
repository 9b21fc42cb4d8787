package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/cli/internal/volumewatch"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

type failoverOptions struct {
	node                               string
	yes, force, detach, quiet, hostOff bool
}

// failoverGroup is a requested volume, and all volumes that fail over with it.
type failoverGroup struct {
	name    string
	members []string
	undo    *undo.Guide
}

func newFailoverCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "failover [OPTIONS] [VOLUME]",
		Short: "Switch a volume and its tasks to the standby",
		Long: "Switch a volume and its tasks to the standby, together with the volumes that were captured with it. Writes since the standby's last round are given up, " +
			"so the command lists all copies with their ages, and asks. The old copy is kept, marked as superseded. The failover continues if this command is interrupted.",
		Args: command.MaxArgs(1),
	}
	var o failoverOptions
	fs := cmd.Flags()
	flags.Var(fs, "node", "", "fail over all volumes whose data is on this node, which may be down or removed", flags.Name, flags.Into(&o.node))
	flags.On(fs, &o.yes, "yes", "y", "do not prompt for confirmation")
	flags.On(fs, &o.force, "force", "", "fail over even if a service could not run on the standby's node")
	flags.On(fs, &o.detach, "detach", "d", "do not wait for the failover")
	flags.On(fs, &o.quiet, "quiet", "q", "suppress progress output")
	flags.On(fs, &o.hostOff, "host-off", "", hostOffUsage)
	cmd.RunE = func(cmd *cobra.Command, names []string) (err error) {
		if (o.node == "") == (len(names) == 0) {
			return command.Misusef("specify either a volume or --node")
		}
		if o.node != "" {
			if names, err = standbysOf(cmd.Context(), env, o.node); err != nil {
				return err
			}
		}
		return o.run(cmd.Context(), env, names)
	}
	return cmd
}

// standbysOf returns the volumes on a node that have a standby, and warns about the others.
func standbysOf(ctx context.Context, env *command.Env, ref string) (names []string, _ error) {
	nodes, errNodes := command.Client(env, controlpb.NewNodeServiceClient)()
	volumes, errVolumes := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err := cmp.Or(errNodes, errVolumes); err != nil {
		return nil, err
	}
	found, errNode := nodes.GetNode(ctx, &controlpb.GetNodeRequest{Node: ref})
	if errNode != nil && !errdefs.IsNotFound(errNode) {
		return nil, errNode
	}
	views, err := client.ListVolumes(ctx, volumes)
	if err != nil {
		return nil, err
	}
	for _, v := range views {
		switch {
		case !hasDataOn(v, found.GetNode().GetNode().GetId(), ref):
		case v.GetStandby() == nil:
			env.Warn(fmt.Sprintf("volume %s has no standby, and does not fail over", command.Printable(name(v))))
			listCopies(ctx, env, name(v), false).show(env)
		default:
			names = append(names, name(v))
		}
	}
	if len(names) == 0 {
		return nil, cmp.Or(errNode, errtext.Preconditionf("node %s has no volume with a standby", ref))
	}
	return names, nil
}

// hasDataOn reports whether a volume's current copy is on a node, or has gone missing from it. A removed node has no
// nodeID, so ref is compared with the records.
func hasDataOn(v *controlpb.VolumeView, nodeID, ref string) bool {
	holds := func(h *controlpb.VolumeHolder) bool {
		return h.GetNodeId() == nodeID && volume.HasData(h.GetVolume()) && !volume.Superseded(v.GetVolume(), nodeID)
	}
	held := func(c *clusterpb.VolumeCopy) bool {
		return c.GetNodeId() == nodeID || c.GetNodeId() == ref || c.GetHostname() == ref
	}
	source := v.GetVolume().GetStandby().GetSource()
	return slices.ContainsFunc(volume.Missing(v.GetVolume()), held) || slices.ContainsFunc(v.GetHolders(), holds) && cmp.Or(source, nodeID) == nodeID
}

// run continues with the other volumes if one cannot fail over, and then returns its error.
func (o failoverOptions) run(ctx context.Context, env *command.Env, names []string) error {
	failovers, err := command.Client(env, controlpb.NewFailoverServiceClient)()
	if err != nil {
		return err
	}
	groups, errs := o.plan(ctx, env, failovers, names)
	if len(groups) == 0 {
		return errors.Join(errs...)
	}
	for _, err := range errs {
		env.Warn("a volume is left out: " + errtext.Line(err))
	}
	if !o.yes && !env.Confirmed(ctx, "Fail over?") {
		return errors.New("not confirmed: nothing was changed; use --yes to skip the prompt")
	}
	moves := make([]string, len(groups))
	for i, g := range groups {
		started, err := failovers.StartFailover(ctx, &controlpb.StartFailoverRequest{Names: g.members, Force: o.force, HostOff: o.hostOff})
		moves[i], errs = started.GetMoveId(), append(errs, err)
	}
	for i, g := range groups {
		if moves[i] != "" {
			errs = append(errs, o.await(ctx, env, g, moves[i]))
		}
	}
	return errors.Join(errs...)
}

// plan describes the failovers of volumes, and returns the volumes of each.
func (o failoverOptions) plan(ctx context.Context, env *command.Env, failovers controlpb.FailoverServiceClient, names []string) (groups []failoverGroup, errs []error) {
	for _, name := range names {
		if slices.ContainsFunc(groups, func(g failoverGroup) bool { return slices.Contains(g.members, name) }) {
			continue
		}
		plan, err := failovers.PlanFailover(ctx, &controlpb.PlanFailoverRequest{Name: name, Force: o.force, HostOff: o.hostOff})
		list := listCopies(ctx, env, name, !o.yes && o.node == "")
		list.show(env)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		fmt.Fprintf(env.Err, "The standby of %s on node %s is %s old. Writes after %s are given up.\n", strings.Join(plan.GetNames(), ", "),
			command.Printable(plan.GetTarget()), plan.GetAge().AsDuration().Round(time.Second), plan.GetCapturedAt().AsTime().Format(time.RFC3339))
		for _, warning := range plan.GetWarnings() {
			env.Warn(warning)
		}
		list.warnOfNewer(env, controlpb.ListedCopy_KIND_STANDBY)
		groups = append(groups, failoverGroup{name, plan.GetNames(), undo.ForChoice(ctx, env, plan.GetNames()...)})
	}
	return groups, errs
}

func (o failoverOptions) await(ctx context.Context, env *command.Env, g failoverGroup, moveID string) error {
	if !o.detach {
		if err := volumewatch.AwaitMove(ctx, env, g.name, moveID, o.quiet); err != nil {
			return err
		}
	}
	env.Warn(volumewatch.StandbyUsedUp(g.name))
	if o.detach {
		g.undo.PrintPending(moveID)
	} else {
		g.undo.Print(ctx)
	}
	fmt.Fprintln(env.Out, strings.Join(g.members, "\n"))
	return nil
}
