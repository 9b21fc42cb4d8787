package swarm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// leaveNoticeDelay is the delay before a leave reports the reason for its wait.
const leaveNoticeDelay = 3 * time.Second

func newLeaveCommand(env *command.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "leave [OPTIONS]",
		Short: "Remove this node from its cluster",
		Long: "Remove this node from its cluster. Its volumes and standbys stay on its disk, and the command lists them first. " +
			`A service that needs one of them waits until this host rejoins, or until "muster volume choose" selects another copy or an empty volume.`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runLeave(cmd.Context(), env, force)
		},
	}
	flags.On(cmd.Flags(), &force, "force", "f", "leave without moving tasks to other nodes first, even as the last manager or when no manager is reachable")
	return cmd
}

func runLeave(ctx context.Context, env *command.Env, force bool) error {
	local, err := env.Local()
	if err != nil {
		return err
	}
	// Ignore the error. The node must be able to leave even if its daemon cannot list the volumes or is too old to have
	// PreviewLeave.
	preview, _ := local.PreviewLeave(ctx, &nodepb.PreviewLeaveRequest{})
	for _, warning := range preview.GetWarnings() {
		env.Warn(command.Printable(warning))
	}
	left := make(chan error, 1)
	go func() {
		_, err := local.LeaveCluster(ctx, &nodepb.LeaveClusterRequest{Force: force})
		left <- err
	}()
	select {
	case err = <-left:
	case <-time.After(leaveNoticeDelay):
		if !force {
			fmt.Fprintln(env.Err, "muster: waiting up to two minutes for this node's tasks to move to other nodes; --force does not wait")
		}
		err = <-left
	}
	if err != nil && ctx.Err() != nil {
		return &command.StatusError{Status: command.ExitInterrupted, Err: errors.New(
			"interrupted: run \"muster info\" to check whether this node is still a member; if so, it may be drained: undo that with \"muster node update --availability active\"")}
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(env.Out, "This node has left the cluster.")
	return nil
}
