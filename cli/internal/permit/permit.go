// Package permit checks a permission before a command prompts, gives advice or changes the user's computer. The cluster
// still authorizes each call.
package permit

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// The permissions that package access does not name.
const (
	ManageCluster access.Permission = "manage cluster"
	RemoveNetwork access.Permission = "remove network"
	RemoveStack   access.Permission = "remove stack"
	RemoveVolume  access.Permission = "remove volume"
)

// Check fails if the user lacks a permission for the named object. Without a name, it fails if the user lacks it for
// every object. A node's socket is not queried: its caller is root, and the node may have no cluster or no leader.
func Check(ctx context.Context, env *command.Env, p access.Permission, name string) error {
	if c, err := env.Selected(); err != nil || !c.IsTCP() {
		return err
	}
	return Require(ctx, env, p, name)
}

// CheckWithoutLeader is [Check] for a command that also works while the cluster has no leader. It waits only briefly, and
// returns no error but a denial.
func CheckWithoutLeader(ctx context.Context, env *command.Env, p access.Permission) error {
	const timeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := Check(ctx, env, p, ""); errdefs.IsPermissionDenied(err) {
		return err
	}
	return nil
}

// Require is like [Check], but also fails if the daemon is not a manager of a cluster with a leader.
func Require(ctx context.Context, env *command.Env, p access.Permission, name string) error {
	users, err := command.Client(env, accesspb.NewUserServiceClient)()
	if err != nil {
		return err
	}
	request := &accesspb.CheckAccessRequest{Verb: p.Verb(), Kind: p.Kinds()[0], Name: name, Enforce: true}
	r, err := users.CheckAccess(ctx, request)
	if text.IsUnknownField(err) { // an older leader
		request.Enforce = false
		r, err = users.CheckAccess(ctx, request)
	}
	switch {
	case r.GetAllowed() || call.IsUnknownMethod(err) || errdefs.IsNotImplemented(err): // an older daemon has no roles
		return nil
	case err != nil:
		return err
	}
	return errdefs.ErrPermissionDenied.WithMessage(r.GetReason())
}

// Holds reports whether the user has a permission that the command can do without. It returns true if the query fails,
// because the call that needs the permission reports any denial.
func Holds(ctx context.Context, env *command.Env, p access.Permission, name string) bool {
	users, err := command.Client(env, accesspb.NewUserServiceClient)()
	if err != nil {
		return true
	}
	r, err := users.CheckAccess(ctx, &accesspb.CheckAccessRequest{Verb: p.Verb(), Kind: p.Kinds()[0], Name: name})
	return err != nil || r.GetAllowed()
}

// CheckVolume is [Check] for a volume that a restore may create. The scope of such a volume depends on the labels that it
// will get, so only the role is checked.
func CheckVolume(ctx context.Context, env *command.Env, p access.Permission, name string) error {
	conn, err := env.Control()
	if err != nil {
		return err
	}
	if c, err := env.Selected(); err != nil || !c.IsTCP() {
		return err
	}
	if _, err := controlpb.NewVolumeServiceClient(conn).GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name}); errdefs.IsNotFound(err) {
		name = ""
	} else if err != nil {
		return err
	}
	return Require(ctx, env, p, name)
}
