package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/client"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

// upgrader is one run of the command.
type upgrader struct {
	*cluster
	options
	env *command.Env
	// version is the target version.
	version string
	// named are the ids of the nodes to upgrade; empty for all.
	named []string
	// installs is true if the command installs the target version over SSH.
	installs bool
}

func (u *upgrader) run(ctx context.Context, names []string) error {
	for _, name := range names {
		id, err := command.NodeID(ctx, u.env, name)
		if err != nil {
			return err
		}
		u.named = append(u.named, id)
	}
	var err error
	if u.installs, err = u.shouldInstall(ctx); err != nil {
		return err
	}
	prepare := u.checkCluster
	if u.installs { // the installation changes the hosts before the cluster authorizes anything
		if err := permit.Check(ctx, u.env, permit.ManageCluster, ""); err != nil {
			return err
		}
		prepare = u.installRelease
	}
	newFormat, err := prepare(ctx)
	if err != nil {
		return err
	}
	views, err := u.selected(ctx)
	if err != nil {
		return err
	}
	if err := u.showPlan(ctx, views); err != nil || u.dryRun {
		return err
	}
	if err := u.upgradeAll(ctx); err != nil || len(names) > 0 {
		return err
	}
	fmt.Fprintf(u.env.Out, "All nodes run version %s.\n", u.version)
	if newFormat {
		fmt.Fprintln(u.env.Out, `You can still downgrade. To commit to this version, run "muster swarm upgrade --finalize", which enables its new features.`)
	}
	return nil
}

// checkCluster determines the target version and checks that the cluster can upgrade to it. It
// reports whether that version has a new state format.
func (u *upgrader) checkCluster(ctx context.Context) (newFormat bool, err error) {
	c, err := u.settings.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return false, err
	}
	reference := ctx
	if u.installs && len(u.named) > 0 { // this manager may not have the release
		reference = call.To(ctx, u.named[0])
	}
	p, err := u.programs.GetProgram(reference, &upgradepb.GetProgramRequest{})
	switch {
	case call.IsUnknownMethod(err):
		return false, errors.New(`this manager's daemon is too old for the command: check with "muster node ls" that all managers are reachable, ` +
			`run "systemctl restart muster" on this manager, and try again`)
	case err != nil:
		return false, err
	case p.GetInstalled() == nil:
		return false, errors.New(p.GetInstalledError())
	}
	u.version = p.GetInstalled().GetVersion()
	reads, has := p.GetInstalled().GetMaxFormat(), format.Of(c.GetCluster())
	if err := format.CheckReader("version "+u.version, reads, has); err != nil {
		return false, err
	}
	h, err := u.checkManagers(ctx)
	if err != nil {
		return false, err
	}
	if h.GetFailureTolerance() == 0 && p.GetRunning().GetVersion() != u.version {
		u.env.Warn("with fewer than three managers, the cluster does not accept commands while one restarts; tasks keep running")
	}
	restarts := slices.ContainsFunc(h.GetManagers(), func(m *quorumpb.Manager) bool { return m.GetVersion() != u.version })
	if restarts && c.GetCluster().GetSpec().GetAutolock() {
		u.env.Warn(`autolock is on: run "muster swarm unlock" on each manager when it has restarted; the upgrade waits for that`)
	}
	return reads > has, nil
}

// selected lists the nodes to upgrade, in upgrade order.
func (u *upgrader) selected(ctx context.Context) ([]*controlpb.NodeView, error) {
	views, err := client.ListNodes(ctx, u.nodes)
	slices.SortStableFunc(views, compareUpgradeOrder)
	return slices.DeleteFunc(views, func(v *controlpb.NodeView) bool {
		return len(u.named) > 0 && !slices.Contains(u.named, v.GetNode().GetId())
	}), err
}

// upgradeAll lists the nodes again before it chooses each node, because leadership may have moved.
func (u *upgrader) upgradeAll(ctx context.Context) error {
	for {
		views, err := u.selected(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(views, func(v *controlpb.NodeView) bool {
			return drainedByUpgrade(v.GetNode()) || v.GetNode().GetDescription().GetVersion() != u.version
		})
		if i < 0 {
			return nil
		}
		n := views[i].GetNode()
		if err := u.upgradeNode(ctx, n); err != nil {
			status, reason := command.ExitStatus(err), command.Text(err)
			if ctx.Err() != nil {
				status, reason = command.ExitInterrupted, "interrupted"
			}
			return &command.StatusError{Status: status, Err: fmt.Errorf(
				"the upgrade stopped at %s, which may still be drained: %s; run the command again to continue", lifecycle.NodeName(n), reason)}
		}
	}
}
