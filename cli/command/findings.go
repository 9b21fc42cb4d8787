package command

import (
	"context"

	"github.com/muster/muster/internal/finding"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// WarnFindings prints the node's findings after a command that has succeeded. It prints nothing if it cannot read them.
func WarnFindings(ctx context.Context, env *Env, local nodepb.LocalServiceClient) {
	status, _ := local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	for _, warning := range finding.Warnings(status) {
		env.Warn(Printable(warning))
	}
}
