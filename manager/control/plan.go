package control

import (
	"fmt"
	"runtime/debug"
	"time"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// plan calls the controller's Plan. A panic is a bug that a retry would hit again. The panic is returned as an error,
// which ends only this leadership term. An unrecovered panic would crash the daemon that runs the containers.
func (l *loop) plan(s *state.State, key string, now time.Time) (changes []*raftpb.Change, again time.Duration, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("controller %s: plan %s: %v\n%s", l.Name, key, p, debug.Stack())
		}
	}()
	changes, again = l.Plan(s, key, now)
	return changes, again, nil
}
