package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor"
)

const (
	// slowStart is how long a step of a start may take before it triggers a test. canaryTimeout limits the test.
	slowStart, canaryTimeout = 10 * time.Second, 20 * time.Second
	// canaryRetry is the delay after a failed test, and canaryPause the delay after a successful one.
	canaryRetry, canaryPause = 3 * time.Second, 20 * time.Second
)

// Canary distinguishes a node that cannot start any container from a container that cannot start anywhere. After a
// start has failed or hung, it starts a test container that depends on no image and no spec, until that succeeds.
type Canary struct {
	due     wait.Signal
	started atomic.Uint64 // the number of successful starts of other containers
	failure atomic.Pointer[error]
}

// NewCanary returns a canary that a node's executors share.
func NewCanary() *Canary { return &Canary{due: wait.NewSignal()} }

// observe watches one step of a container's start, until done is called. c may be nil.
func (c *Canary) observe(ctx context.Context, isLast bool) (done func(error)) {
	if c == nil {
		return func(error) {}
	}
	slow := time.AfterFunc(slowStart, c.due.Notify)
	return func(err error) {
		slow.Stop()
		if err != nil && ctx.Err() == nil && !errdefs.IsAlreadyExists(err) && !isWrongCommand(err) {
			c.due.Notify()
		} else if err == nil && isLast {
			c.started.Add(1)
		}
	}
}

// isWrongCommand excludes a missing runtime, which has the same kind of error.
func isWrongCommand(err error) bool {
	text := err.Error()
	return errors.Is(err, executor.ErrCommand) && !strings.Contains(text, `runc"`) && !strings.Contains(text, `crun"`)
}

// Trouble returns the failure of the test container, or nil.
func (c *Canary) Trouble(context.Context) error {
	if err := c.failure.Load(); err != nil {
		return fmt.Errorf("containers do not start on this node, for an unknown reason; a minimal test container fails too: %w", *err)
	}
	return nil
}

// Run runs the tests until ctx is done. They are suspended while isExplained reports that the cause is known.
func (c *Canary) Run(ctx context.Context, x *Executor, isExplained func() bool) {
	var id canaryID
	test := func() error {
		err := id.use(func(id string) error { return x.testStart(ctx, id) })
		return conclusive(err, x.cfg.Init, readFile("/proc/loadavg"))
	}
	c.run(ctx, test, func() bool { return x.cfg.Init == "" || isExplained() })
}

// canaryID counts the IDs that have become unusable. After some failures, containerd leaves a container's bundle
// directory behind, and then rejects that ID until it restarts.
type canaryID int

// use runs a test with the first usable ID. The ID looks like a part of an unknown task, so the worker removes a test
// container that a killed daemon has left.
func (n *canaryID) use(test func(id string) error) error {
	const maxSkipped = 64 // a restarted daemon meets the directories of its predecessor
	for skipped := 0; ; skipped++ {
		err := test(fmt.Sprintf("canary%d%s", *n, pauseSuffix))
		isTaken := err != nil && strings.Contains(err.Error(), syscall.EEXIST.Error()) // containerd's API carries no errno
		if !isTaken || skipped == maxSkipped {
			return err
		}
		*n++
	}
}

// conclusive drops the failures of a test that are not the node's: those of its own program, and a hang under high load.
func conclusive(err error, program, loadavg string) error {
	var load float64
	_, _ = fmt.Sscan(loadavg, &load)
	text := fmt.Sprint(err)
	isOwnFailure := strings.Contains(text, pausePath) || strings.Contains(text, program)
	isOverloaded := errors.Is(err, errCanaryHung) && load > 2*float64(runtime.NumCPU())
	if isOwnFailure || isOverloaded {
		return nil
	}
	return err
}

func (c *Canary) run(ctx context.Context, test func() error, isExplained func() bool) {
	for failedBefore := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-c.due:
		}
		started := c.started.Load()
		skipped := isExplained()
		delay := canaryRetry
		var err error
		if !skipped {
			err = test()
		}
		switch {
		case skipped, errdefs.IsUnavailable(err): // containerd has its own check
			failedBefore = false
			c.failure.Store(nil)
			c.due.Notify()
		case err == nil, c.started.Load() != started: // a host on which other containers start is only slow
			failedBefore = false
			delay = canaryPause
			c.failure.Store(nil)
		default:
			if failedBefore || errors.Is(err, errCanaryHung) {
				c.failure.CompareAndSwap(nil, &err) // the first error stays, because each new text is a raft write
			}
			failedBefore = true
			c.due.Notify()
		}
		wait.Sleep(ctx, delay)
	}
}

var errCanaryHung = fmt.Errorf("its start hangs for more than %s", canaryTimeout)

// testStart creates a snapshot and a pause container, starts the container, and removes both.
func (x *Executor) testStart(ctx context.Context, id string) error {
	ctx = x.inNamespace(ctx)
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
		defer cancel()
		_ = x.deleteContainer(ctx, id) // the next test retries
	}()
	limited, cancel := context.WithTimeoutCause(ctx, canaryTimeout, errCanaryHung)
	defer cancel()
	if err := x.startCanary(limited, id); err != nil {
		return cmp.Or(context.Cause(limited), shortenError(toErrdefs(err)))
	}
	return nil
}

func (x *Executor) startCanary(ctx context.Context, id string) error {
	if err := x.deleteContainer(ctx, id); err != nil {
		return err
	}
	if err := x.snapshot(ctx, id, "", nil); err != nil {
		return err
	}
	if err := x.createPause(ctx, id, &clusterpb.Task{}); err != nil {
		return err
	}
	_, err := x.run(ctx, id)
	return err
}
