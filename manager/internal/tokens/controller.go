package tokens

import (
	"time"

	"github.com/muster/muster/manager/control"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Controller replaces the key when the root CA changes, so that the old key expires even if no pod requests a token.
func Controller() *control.Controller {
	keys := func(st *state.State) []string {
		if st.Secrets().GetTokenKeys() == nil || !needsKey(st) {
			return nil
		}
		return []string{"key"}
	}
	return &control.Controller{
		Name: "token key",
		Keys: keys,
		KeysOf: func(st *state.State, ref state.Ref) []string {
			if ref.Kind != state.KindCluster {
				return nil
			}
			return keys(st)
		},
		Plan: func(st *state.State, _ string, now time.Time) ([]*raftpb.Change, time.Duration) {
			if keys(st) == nil {
				return nil, 0
			}
			next, err := nextKeys(st, now)
			if err != nil {
				return nil, time.Second
			}
			return []*raftpb.Change{state.PutTokenKeys(st.Secrets().GetVersion(), next)}, 0
		},
	}
}
