package control

import (
	"fmt"
	"runtime/debug"
	"time"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// plan calls the controller's Plan. A panic is a bug that a retry would hit again. plan returns the panic as an error,
// which ends the run. The daemon then shuts down in an orderly way instead of crashing, and its containers keep
// running.
func (l *loop) plan(s *state.State, key string, now time.Time) (changes []*raftpb.Change, again time.Duration, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("controller %s: plan %s: %v\n%s", l.Name, key, p, debug.Stack())
		}
	}()
	changes, again = l.Plan(s, key, now)
	return changes, again, nil
}
