package call

import (
	"context"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"
)

const (
	agentPrefix  = "muster/"
	noSuchMethod = " does not exist in this daemon"
)

// UserAgent returns the gRPC user agent by which a client sends its version.
func UserAgent(version string) string { return agentPrefix + version }

// ErrUnknownMethod returns the NotImplemented error for a method that the daemon does not have. It includes the
// daemon's version, and the client's version if the client sent it.
func ErrUnknownMethod(ctx context.Context, method, daemonVersion string) error {
	client := "another version"
	for _, agent := range metadata.ValueFromIncomingContext(ctx, "user-agent") {
		product, _, _ := strings.Cut(agent, " ")
		if version, ok := strings.CutPrefix(product, agentPrefix); ok && version != "" {
			client = fmt.Sprintf("version %.64s", version)
		}
	}
	err := errdefs.ErrNotImplemented.WithMessage(fmt.Sprintf("method %.200s%s, which is version %s; the client is %s: upgrade the older of the two",
		method, noSuchMethod, daemonVersion, client))
	return WithReason(err, ReasonUnknownMethod)
}
