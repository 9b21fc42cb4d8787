package logs

import (
	"context"

	"github.com/muster/muster/cli/logprint"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Copy prints the logs. When following, it resumes at another manager from the point where a lost
// manager stopped.
func Copy(ctx context.Context, api controlpb.LogServiceClient, printer *logprint.Printer, request *controlpb.SubscribeLogsRequest) error {
	return printer.Follow(ctx, api, request)
}
