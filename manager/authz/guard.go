// Package authz holds the calls of users to their roles and scopes. What a role may do is
// decided by proto/access; this package finds the objects that a call concerns, in its
// request, in the change that it makes and in its responses. Handlers know nothing of it.
// See DESIGN.md.
package authz

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// catchUpTimeout is how long a follower waits to learn of a credential that it does not
// know: the leader may have added it a moment ago.
const catchUpTimeout = 500 * time.Millisecond

// Guard implements [mtls.Users] by a manager's state.
type Guard struct {
	// Store returns that state, or nil while this node is no manager.
	Store func() *raftstore.Store
	// Forwards says that the server hands the leader's methods on. They are then left to
	// the leader's guard, which has the newest state.
	Forwards bool
}

var _ mtls.Users = Guard{}

var (
	errNoManager = errdefs.ErrPermissionDenied.WithMessage("this node is no manager, and only managers know users: call a manager")
	errNoLeader  = errdefs.ErrUnavailable.WithMessage("this manager reaches no leader, so it cannot tell whether the credential is valid")
)

// Authenticate implements [mtls.Users].
func (g Guard) Authenticate(ctx context.Context, p call.Principal) (call.Principal, error) {
	store := g.Store()
	if store == nil {
		return p, errNoManager
	}
	if !store.IsLeader() && !awaitCredential(ctx, store, p.CredentialID) && !hasLeader(store) {
		return p, errNoLeader
	}
	st := store.State()
	u, err := owner(st, p.CredentialID)
	p.User, p.ClusterID = u.GetName(), st.Cluster().GetId()
	return p, err
}

// Valid returns why a credential is not valid, or nil. It does not wait.
func (g Guard) Valid(credentialID string) error {
	store := g.Store()
	if store == nil {
		return errNoManager
	}
	_, err := owner(store.State(), credentialID)
	return err
}

func owner(st *state.State, credentialID string) (*clusterpb.User, error) {
	u := state.UsersOf(st).Owner(credentialID)
	return u, access.CheckCredential(u, credentialID, time.Now())
}

// awaitCredential reports whether the state has a credential, or gets it in time.
func awaitCredential(ctx context.Context, store *raftstore.Store, credentialID string) bool {
	changes := store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindUser })
	defer changes.Close()
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for state.UsersOf(store.State()).Owner(credentialID) == nil {
		select {
		case <-changes.C:
			changes.Take()
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func hasLeader(store *raftstore.Store) bool {
	id, _ := store.Leader()
	return id != ""
}

// admitted is a call whose user has the permission of its method.
type admitted struct {
	store      *raftstore.Store
	user       *clusterpb.User
	rule       call.Rule
	permission access.Permission
	// handedOn says that its roles are left to the leader: this manager may be behind.
	handedOn bool
	// inspected says that the objects of the call are checked here.
	inspected bool
}

func (g Guard) admit(ctx context.Context, rule call.Rule) (c admitted, err error) {
	c = admitted{store: g.Store(), rule: rule, permission: access.Permission(rule.Permission), handedOn: g.Forwards && rule.Leader}
	if c.store == nil {
		return c, errNoManager
	}
	if c.user, err = owner(c.store.State(), call.From(ctx).CredentialID); err != nil || c.handedOn {
		return c, err
	}
	// A manager that is cut off learns of no revocation. It still helps to find the fault.
	if (rule.Write || c.permission == access.ExecService) && !hasLeader(c.store) {
		return c, errNoLeader
	}
	c.inspected = !access.IsAdmin(c.user)
	return c, access.Check(c.user, c.permission)
}

func (c admitted) on(st *state.State) *Scope { return NewScope(st, c.user) }

// checkRequest is the check before the handler runs. The leader's handlers say themselves
// what does not exist, or answer a repeated removal; a node may still have what this
// manager has forgotten.
func (c admitted) checkRequest(request proto.Message) error {
	err := c.on(c.store.State()).Request(c.permission, request)
	if errdefs.IsNotFound(err) && c.rule.Leader && !c.rule.Stream {
		return nil
	}
	return err
}

// recheck refuses a request whose names have come to stand for objects out of scope.
func (c admitted) recheck(st *state.State, request proto.Message) error {
	if err := c.on(st).Request(c.permission, request); errdefs.IsPermissionDenied(err) {
		return err
	}
	return nil
}

// Unary implements [mtls.Users].
func (g Guard) Unary(ctx context.Context, rule call.Rule, request any, handler grpc.UnaryHandler) (any, error) {
	c, err := g.admit(ctx, rule)
	if err != nil {
		return nil, err
	}
	if !c.inspected {
		return handler(ctx, request)
	}
	asked, _ := request.(proto.Message)
	if err := c.checkRequest(asked); err != nil {
		return nil, err
	}
	changed := false
	response, err := handler(once.WithCheck(ctx, func(st *state.State, change *raftpb.Change) error {
		changed = true
		return c.on(st).Change(c.permission, change)
	}), request)
	st := c.store.State()
	if !changed {
		err = cmp.Or(c.recheck(st, asked), err)
	}
	if err != nil {
		return nil, err
	}
	return response, c.on(st).Response(response)
}
