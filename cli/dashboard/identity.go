package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
)

// identityTimeout is short, because the dashboard must also start if the cluster has no leader.
const identityTimeout = 1500 * time.Millisecond

// describeIdentity completes the sentence "The link signs in". It fails if the context's credential is not valid.
func describeIdentity(ctx context.Context, env *command.Env, role session.Role) (string, error) {
	users, err := command.Client(env, accesspb.NewUserServiceClient)()
	if err != nil {
		return "", err
	}
	limit := ""
	if role != session.Admin {
		limit = ", limited to --role " + role.String()
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	switch r, err := users.WhoAmI(ctx, &accesspb.WhoAmIRequest{}); {
	case errdefs.IsUnauthorized(err):
		return "", err
	case err != nil:
		return "with your permissions" + limit, nil // start anyway; the dashboard itself shows the error
	case r.GetUser() == nil:
		return "as " + role.String(), nil
	default:
		return fmt.Sprintf("as the user %s (%s)%s", r.GetUser().GetName(), cmp.Or(access.FormatGrants(r.GetUser()), "no role"), limit), nil
	}
}

// contextName returns the name of the selected context if it is a stored context. It returns "" for the built-in
// default, and for a context that comes from --host, $MUSTER_HOST or $MUSTER_CONTEXT_DATA.
func contextName(env *command.Env) string {
	c, err := env.Selected()
	if err != nil || contexts.CheckName(c.Name) != nil {
		return ""
	}
	return c.Name
}
