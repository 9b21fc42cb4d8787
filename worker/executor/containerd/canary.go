package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor"
)

const (
	// canaryID looks like a part of an unknown task, so the worker removes a test container that a killed daemon has left.
	canaryID = "canary" + pauseSuffix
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
	// trigger is the failure of the last start that caused a test.
	trigger, failure atomic.Pointer[error]
	isSlow           atomic.Bool
}

// NewCanary returns a canary that a node's executors share.
func NewCanary() *Canary { return &Canary{due: wait.NewSignal()} }

// observe watches one step of a container's start, until done is called. c may be nil.
func (c *Canary) observe(ctx context.Context, isLast bool) (done func(error)) {
	if c == nil {
		return func(error) {}
	}
	test := func(err error) {
		c.trigger.Store(&err)
		c.due.Notify()
	}
	slow := time.AfterFunc(slowStart, func() { test(errCanaryHung) })
	return func(err error) {
		slow.Stop()
		if err != nil && ctx.Err() == nil && mayConcernNode(err) {
			test(err)
		} else if err == nil && isLast {
			c.started.Add(1)
		}
	}
}

// mayConcernNode excludes a wrong command, for which the runtime has worked. A missing runtime has the same kind of error.
func mayConcernNode(err error) bool {
	isCommand := errors.Is(err, executor.ErrCommand) && !strings.Contains(err.Error(), `runc"`) && !strings.Contains(err.Error(), `crun"`)
	return !isCommand && !errdefs.IsAlreadyExists(err)
}

// isAlike reports whether two errors end with the same reason, such as "read-only file system".
func isAlike(a, b error) bool {
	reason := func(err error) string {
		text := strings.TrimSuffix(strings.TrimSuffix(err.Error(), ": unknown"), ": unknown error")
		return strings.TrimSpace(text[strings.LastIndexByte(text, ':')+1:])
	}
	return reason(a) == reason(b)
}

// Slowness returns an error if the test container hangs on an overloaded host, which is not a fault of the runtime.
func (c *Canary) Slowness(context.Context) error {
	if c.isSlow.Load() {
		return fmt.Errorf("a minimal test container does not start within %s, and the host's load is high", canaryTimeout)
	}
	return nil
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
	if x.cfg.Init != "" {
		c.run(ctx, func() error { return testStart(ctx, x) }, isExplained, isOverloaded)
	}
}

func isOverloaded() bool {
	var load float64
	_, _ = fmt.Sscan(readFile("/proc/loadavg"), &load)
	return load > 2*float64(runtime.NumCPU())
}

// run trusts a failed test only if the test has ever passed, or fails like the start that caused it. Otherwise the test
// container itself may be broken.
func (c *Canary) run(ctx context.Context, test func() error, isExplained, isOverloaded func() bool) {
	for failedBefore, hasPassed := false, false; ; {
		select {
		case <-ctx.Done():
			return
		case <-c.due:
		}
		started, skipped, delay := c.started.Load(), isExplained(), canaryRetry
		var err error
		if !skipped {
			err = test()
		}
		isHung, isIdle := errors.Is(err, errCanaryHung), c.started.Load() == started
		hasPassed = hasPassed || err == nil && !skipped
		c.isSlow.Store(isHung && isIdle && c.failure.Load() == nil && isOverloaded())
		switch {
		case c.isSlow.Load():
			c.due.Notify()
		case skipped, errdefs.IsUnavailable(err): // containerd has its own check
			failedBefore = false
			c.failure.Store(nil)
			c.due.Notify()
		case err == nil, !isIdle, errors.Is(err, errCanaryBroken), !failedBefore && !hasPassed && !isHung && !isAlike(err, *c.trigger.Load()):
			failedBefore, delay = false, canaryPause
			c.failure.Store(nil)
		default:
			if failedBefore || isHung && errors.Is(*c.trigger.Load(), errCanaryHung) {
				c.failure.CompareAndSwap(nil, &err) // the first error stays, because each new text is a raft write
			}
			failedBefore = true
			c.due.Notify()
		}
		wait.Sleep(ctx, delay)
	}
}

var (
	errCanaryHung   = fmt.Errorf("its start hangs for more than %s", canaryTimeout)
	errCanaryBroken = errors.New("the program of the test container does not run")
)

// testStart creates a snapshot and a pause container, starts the container, and removes both.
func testStart(ctx context.Context, x *Executor) error {
	ctx = x.inNamespace(ctx)
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
		defer cancel()
		_ = x.deleteContainer(ctx, canaryID) // the next test retries
	}()
	limited, cancel := context.WithTimeoutCause(ctx, canaryTimeout, errCanaryHung)
	defer cancel()
	// The steps run in this order. After an error, the later ones fail or are undone.
	err := cmp.Or(x.deleteContainer(limited, canaryID), x.snapshot(limited, canaryID, "", nil), createPause(limited, x, canaryID, &clusterpb.Task{}))
	_, errRun := x.run(limited, canaryID)
	if err = cmp.Or(err, errRun); err == nil {
		return nil
	}
	if strings.Contains(err.Error(), pausePath) || strings.Contains(err.Error(), x.cfg.Init) {
		return errCanaryBroken
	}
	return cmp.Or(context.Cause(limited), shortenError(toErrdefs(err)))
}
