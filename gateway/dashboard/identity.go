package dashboard

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
)

// identityTimeout limits the lookup of a session's user. It is short, because the lookup needs a leader and some pages
// do not.
const identityTimeout = time.Second

// root is the user of calls that have no credential.
var root = &clusterpb.User{Name: "root", Grants: []*clusterpb.Grant{{Role: access.Admin}}}

// identify sets the user of a request to the cluster's current record. If the cluster does not respond, it uses the
// previous record. That is safe, because the cluster authorizes every call again. If the credential is no longer valid,
// identify ends the session and returns Unauthenticated.
func (a *authenticator) identify(ctx context.Context, req *ui.Request, who *session.Session) error {
	// The calls of a link session use the dashboard's own connection. On a daemon's socket, they are always root's.
	if isRoot := who.User == "" && a.cfg.Users || who.Account.Load() == root; !isRoot {
		ctx, cancel := context.WithTimeout(ctx, identityTimeout)
		defer cancel()
		switch r, err := accesspb.NewUserServiceClient(req.Conn).WhoAmI(ctx, &accesspb.WhoAmIRequest{}); {
		case errdefs.IsUnauthorized(err):
			a.sessions.End(who.ID)
			if who.OwnsCredential { // the cluster's error names a CLI command
				return errdefs.ErrUnauthenticated.WithMessage("your login has expired or was revoked: sign in again")
			}
			return err
		case err == nil:
			who.Account.Store(cmp.Or(r.GetUser(), root))
		}
	}
	req.User = cmp.Or(who.Account.Load(), root)
	req.Admin = who.Role == session.Admin && access.IsAdmin(req.User)
	req.Role = who.Name()
	if req.User != root {
		req.Role = req.User.GetName()
	}
	return nil
}

// getCluster returns the cluster object. It does not need a quorum.
func getCluster(ctx context.Context, connect func() (grpc.ClientConnInterface, error)) (*clusterpb.Cluster, error) {
	conn, err := connect()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(call.AcceptStale(ctx), identityTimeout)
	defer cancel()
	r, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	return r.GetCluster(), err
}

// clusterName names the cluster for a user. A cluster has only an ID, so it is named after the context, or after the
// manager that serves the dashboard.
func (s *Server) clusterName(ctx context.Context, user *clusterpb.User) string {
	if s.cfg.Context != "" || access.Check(user, "read cluster") != nil {
		return cmp.Or(s.cfg.Context, s.cfg.Hostname)
	}
	switch cluster, err := getCluster(ctx, s.cfg.Connect); {
	case err != nil:
		return s.cfg.Hostname
	case s.cfg.Hostname == "":
		return "cluster " + id.Short(cluster.GetId())
	default:
		return s.cfg.Hostname + " · " + id.Short(cluster.GetId())
	}
}
