package noun

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
)

// WarnIfMounted prints a warning if any service mounts the secret. Call it when the cluster itself starts to
// use the secret as a credential.
func WarnIfMounted(ctx context.Context, env *command.Env, secret string) {
	files, err := command.Client(env, controlpb.NewFileServiceClient)()
	var r *controlpb.GetFileResponse
	if err == nil {
		r, err = files.GetFile(ctx, &controlpb.GetFileRequest{Kind: file.Secret, File: secret})
	}
	if err != nil {
		env.Warn(fmt.Sprintf("cannot check whether a service mounts secret %s: %s", secret, command.Text(err)))
		return
	}
	var services []string
	for _, u := range r.GetFile().GetUsers() {
		services = append(services, u.GetName())
	}
	if slices.Sort(services); len(services) > 0 {
		env.Warn(fmt.Sprintf("secret %s is also mounted by %s, whose code can read it and its later versions: use a separate secret with new credentials",
			secret, strings.Join(slices.Compact(services), ", ")))
	}
}
