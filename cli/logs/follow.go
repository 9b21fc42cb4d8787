package logs

import (
	"context"

	"github.com/muster/muster/cli/logprint"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Copy prints the logs. If the manager is lost while following, Copy resumes from the same position
// on another manager.
func Copy(ctx context.Context, api controlpb.LogServiceClient, printer *logprint.Printer, request *controlpb.SubscribeLogsRequest) error {
	return printer.Follow(ctx, api, request)
}
