package upgrade

import (
	"context"
	"errors"
	"fmt"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/proto/call"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

func finalize(ctx context.Context, env *command.Env, c *cluster, dryRun bool) error {
	r, err := c.formats.FinalizeUpgrade(ctx, &upgradepb.FinalizeUpgradeRequest{DryRun: dryRun})
	switch {
	case call.IsUnknownMethod(err):
		return errors.New(`a manager runs an older version: run "muster swarm upgrade" first`)
	case err != nil:
		return err
	case r.GetOldFormat() == r.GetNewFormat():
		fmt.Fprintf(env.Out, "The cluster has state format %d: there is nothing to finalize.\n", r.GetNewFormat())
	case dryRun:
		fmt.Fprintf(env.Out, "The cluster would move from state format %d to %d.\n", r.GetOldFormat(), r.GetNewFormat())
	default:
		fmt.Fprintf(env.Out, "The cluster has moved from state format %d to %d.\n", r.GetOldFormat(), r.GetNewFormat())
	}
	return nil
}
