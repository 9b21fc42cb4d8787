package dispatcher

import (
	"runtime"
	"sync"
	"time"
)

const (
	// largeMesh is the number of mesh entries above which a message needs a slot of the encoderLimit.
	largeMesh = 256
	// taskWeight is the number of mesh entries that take as long to encode as a task.
	taskWeight = 4
	// maxEncodeTime limits how long a session holds a slot, because a send blocks if the node does not read.
	maxEncodeTime = 20 * time.Millisecond
)

// encoderLimit restricts the encoding of large messages to half of the CPUs. A complete mesh takes milliseconds to
// encode. If hundreds of sessions encoded a mesh concurrently, they would delay raft's heartbeats enough to cause an
// election.
type encoderLimit chan struct{}

func newEncoderLimit() encoderLimit { return make(encoderLimit, max(1, runtime.GOMAXPROCS(0)/2)) }

// acquire waits for a slot, or until done is closed.
func (l encoderLimit) acquire(done <-chan struct{}) (release func()) {
	select {
	case l <- struct{}{}:
	case <-done:
		return func() {}
	}
	free := sync.OnceFunc(func() { <-l })
	overdue := time.AfterFunc(maxEncodeTime, free)
	return func() {
		overdue.Stop()
		free()
	}
}
