package login

import (
	"time"

	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/proto/oidc"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the controller that deletes expired logins, and users who have no logins left.
func Controller() *control.Controller {
	return &control.Controller{
		Name: "logins",
		Keys: func(st *state.State) (names []string) {
			for u := range state.UsersOf(st).All() {
				names = append(names, u.GetName())
			}
			return names
		},
		KeysOf: func(_ *state.State, ref state.Ref) []string {
			if ref.Kind == state.KindUser {
				return []string{ref.ID}
			}
			return nil
		},
		Plan: plan,
	}
}

// plan writes a user back unchanged, which makes the state machine drop the expired logins. Unlike a
// removal, this write is versioned, so it cannot undo a concurrent login.
func plan(st *state.State, name string, now time.Time) ([]*raftpb.Change, time.Duration) {
	u, _ := state.UsersOf(st).Named(name)
	if u.GetIdentity() == nil {
		return nil, 0
	}
	if oidc.Conform(u, st.Cluster().GetSpec().GetOidc(), now) != u {
		return []*raftpb.Change{state.PutUser(u)}, 0
	}
	if due := oidc.Due(u, now); !due.IsZero() {
		return nil, due.Sub(now)
	}
	return nil, 0
}
