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
	"github.com/muster/muster/proto/id"
)

// identityTimeout limits the lookup of a session's user. The lookup needs a leader. The timeout is short, so that the
// lookup does not block the pages that work without a leader.
const identityTimeout = time.Second

// root is the user of calls that have no credential.
var root = &clusterpb.User{Name: "root", Grants: []*clusterpb.Grant{{Role: access.Admin}}}

// identify sets the user of a request to the cluster's current record. If the cluster does not respond, identify uses
// the previous record, or root if there is none. That is safe, because the cluster authorizes every call again. If the
// credential is no longer valid, identify ends the session and returns Unauthenticated.
func (a *authenticator) identify(ctx context.Context, req *ui.Request, sess *session.Session) error {
	// A session that was started with a one-time link makes its calls over the dashboard's own connection. If that
	// connection is a daemon's socket, the caller is always root.
	if isRoot := sess.User == "" && a.cfg.Users || sess.Account.Load() == root; !isRoot {
		ctx, cancel := context.WithTimeout(ctx, identityTimeout)
		defer cancel()
		switch r, err := accesspb.NewUserServiceClient(req.Conn).WhoAmI(ctx, &accesspb.WhoAmIRequest{}); {
		case errdefs.IsUnauthorized(err):
			a.sessions.End(sess.ID)
			if sess.OwnsCredential { // replace the cluster's error, whose remedy is a CLI command
				return errdefs.ErrUnauthenticated.WithMessage("your login has expired or was revoked: sign in again")
			}
			return err
		case err == nil:
			sess.Account.Store(cmp.Or(r.GetUser(), root))
		}
	}
	req.User = cmp.Or(sess.Account.Load(), root)
	req.Admin = sess.Role == session.Admin && access.IsAdmin(req.User)
	req.Role = sess.Name()
	if req.User != root {
		req.Role = req.User.GetName()
	}
	return nil
}

// staleCluster returns the cluster object. It does not need a quorum.
func staleCluster(ctx context.Context, connect func() (grpc.ClientConnInterface, error)) (*clusterpb.Cluster, error) {
	conn, err := connect()
	if err != nil {
		return nil, err
	}
	return ui.GetCluster(call.AcceptStale(ctx), conn, identityTimeout)
}

// clusterName returns the cluster name to show to a user. A cluster has only an ID, so the result is the name of the
// context, or else the name of the manager that serves the dashboard, followed by the cluster's short ID if it can be
// read.
func (s *Server) clusterName(ctx context.Context, user *clusterpb.User) string {
	if s.cfg.Context != "" || access.Check(user, "read cluster") != nil {
		return cmp.Or(s.cfg.Context, s.cfg.Hostname)
	}
	switch cluster, err := staleCluster(ctx, s.cfg.Connect); {
	case err != nil:
		return s.cfg.Hostname
	case s.cfg.Hostname == "":
		return "cluster " + id.Short(cluster.GetId())
	default:
		return s.cfg.Hostname + " · " + id.Short(cluster.GetId())
	}
}
