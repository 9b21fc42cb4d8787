package tokens

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/accountfiles"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Store is the leader's state.
type Store interface {
	State() *state.State
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Server implements TokenService on the leader.
type Server struct {
	kubepb.UnimplementedTokenServiceServer

	Store Store
}

// IssueToken signs a token that a task on the calling node mounts. All other requests get PermissionDenied.
func (s Server) IssueToken(ctx context.Context, r *kubepb.IssueTokenRequest) (*kubepb.IssueTokenResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, fmt.Errorf("identify node: %w", err)
	}
	st := s.Store.State()
	t, _ := st.Task(r.GetTaskId())
	if t.GetNodeId() != nodeID || !mounts(st, t, r.GetSpec()) {
		return nil, fmt.Errorf("task %.64q is not a pod on node %s that mounts this token: %w", r.GetTaskId(), nodeID, errdefs.ErrPermissionDenied)
	}
	if st, err = s.stateWithKey(ctx); err != nil {
		return nil, fmt.Errorf("create the key for tokens: %w", err)
	}
	c, err := newClaims(st, t, r.GetSpec(), time.Now())
	if err != nil {
		return nil, err
	}
	signed, err := sign(c, st.Secrets().GetTokenKeys())
	return &kubepb.IssueTokenResponse{Token: signed}, err
}

// mounts reports whether t is an unfinished pod that mounts such a token.
func mounts(st *state.State, t *clusterpb.Task, want *clusterpb.TokenSpec) bool {
	svc, _ := st.Service(t.GetServiceId())
	return kubename.Owner(svc.GetSpec().GetLabels()) != "" && !lifecycle.Ended(t.GetStatus().GetState()) &&
		slices.ContainsFunc(accountfiles.All(t.GetSpec()), func(f *clusterpb.AccountFile) bool { return proto.Equal(f.GetToken(), want) })
}

// stateWithKey returns the current state, after it has stored a new key if one is needed.
func (s Server) stateWithKey(ctx context.Context) (*state.State, error) {
	for {
		st := s.Store.State()
		if !needsKey(st) {
			return st, nil
		}
		keys, err := nextKeys(st, time.Now())
		if err != nil {
			return nil, err
		}
		if err := s.Store.Propose(ctx, state.PutTokenKeys(st.Secrets().GetVersion(), keys)); err != nil && !errdefs.IsConflict(err) {
			return nil, err
		}
	}
}

// ReviewToken returns the owner of a token, or the reason why it is invalid.
func (s Server) ReviewToken(_ context.Context, r *kubepb.ReviewTokenRequest) (*kubepb.ReviewTokenResponse, error) {
	return review(s.Store.State(), r, time.Now()), nil
}

func review(st *state.State, r *kubepb.ReviewTokenRequest, now time.Time) *kubepb.ReviewTokenResponse {
	t, err := parse(r.GetToken())
	if err == nil {
		err = t.verify(st, r.GetAudiences(), now)
	}
	if err != nil {
		return &kubepb.ReviewTokenResponse{Error: err.Error()}
	}
	o := t.Owner
	return &kubepb.ReviewTokenResponse{
		Audiences: t.Audience, Namespace: o.Namespace, AccountName: o.Account.Name, AccountUid: accountUID(st, o.Namespace, o.Account.Name),
		PodName: o.Pod.Name, PodUid: o.Pod.UID, NodeName: o.Node.Name,
	}
}
