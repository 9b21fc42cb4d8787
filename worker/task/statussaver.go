package task

import (
	"fmt"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// saveTimeout is how long a report to the managers waits for the node's disk. A hung disk must not keep
// the managers from learning that a task has ended.
const saveTimeout = time.Second

// statusSaver saves a task's statuses on this node, one at a time.
type statusSaver struct {
	save   func(*clusterpb.TaskStatus) error
	newest func() *clusterpb.TaskStatus
	busy   chan struct{} // holds a token while a save is in progress
}

func newStatusSaver(save func(*clusterpb.TaskStatus) error, newest func() *clusterpb.TaskStatus) *statusSaver {
	return &statusSaver{save: save, newest: newest, busy: make(chan struct{}, 1)}
}

// saveNewest saves the newest status. It returns when the status is on disk, or after saveTimeout. After a timeout, the
// save completes in the background once the disk responds. A status before READY is not saved, because a restarted
// daemon repeats an unfinished preparation anyway.
func (m *statusSaver) saveNewest() error {
	if m.newest().GetState() < lifecycle.Ready {
		return nil
	}
	timeout := time.NewTimer(saveTimeout)
	defer timeout.Stop()
	saved := make(chan error, 1)
	select {
	case m.busy <- struct{}{}:
		go m.catchUp(saved)
	case <-timeout.C:
		return fmt.Errorf("the disk has not responded for %s", saveTimeout)
	}
	select {
	case err := <-saved:
		return err
	case <-timeout.C:
		return fmt.Errorf("the disk has not responded for %s", saveTimeout)
	}
}

// catchUp saves repeatedly until the saved status is the newest.
func (m *statusSaver) catchUp(saved chan<- error) {
	defer func() { <-m.busy }()
	for {
		s := m.newest()
		err := m.save(s)
		if m.newest() == s {
			saved <- err
			return
		}
	}
}
